//! The pure machine of a queue.

mod interface;
mod machine;
mod limits;
mod reads;
mod page_start;
mod running;
mod residents;

pub(crate) use reads::CONTROLS_TIME;

pub(super) use interface::{Answer, Input, NewStep, Outcome, Output, Request};
pub(super) use machine::{DISCARDED, Queue, Setup};
pub(super) use residents::RESIDENTS_INTERVAL;
