//! The lane: the connection of a session that carries signals, on the application's runtime.
//!
//! Payloads of up to 32 KiB are copied out of the read buffer, and larger ones once, when their
//! chunks are joined. On the way out, a payload is copied into the record in which it is encrypted,
//! because the cipher works in place, and the sender may still share the payload.
//!
//! A small message to a pid is copied straight into its mailbox item. More inline room in every
//! `Payload` would instead make a `Signal` larger than 128 bytes, so that each move of it calls
//! `memmove`.

mod queue;
mod budget;
mod returns;
mod shortage;
mod inflow;
mod deliver;
mod spinner;
mod tasks;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod progress_tests;

pub(crate) use budget::{Budget, default_budget};
#[cfg(any(test, fuzzing, feature = "testing"))]
pub(crate) use inflow::Inflow;
pub(crate) use queue::{LaneQueue, Limits};
pub(super) use tasks::{LaneContext, LaneTasks};
#[cfg(feature = "testing")]
pub(crate) use {deliver::Gate, deliver::deliver, queue::Work, shortage::report_shortages};
