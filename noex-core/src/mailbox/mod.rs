//! Mailboxes: the queue of messages that wait for a process.

mod batch;
mod incoming;
#[cfg(test)]
#[cfg(noex_loom)]
mod models;
mod push;
mod queue;
mod take;
mod control;

pub use incoming::{Down, Exit, Incoming, Info};
pub use queue::Overflow;
pub use queue::{CAPACITY_DEFAULT, Mailbox, PushError};

pub(crate) use batch::Batch;
pub(crate) use control::{EXIT, LEASED, MARKED, Observers, SUSPENDED, UNANSWERED, UNBOUND, URGENT};
