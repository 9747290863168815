//! The pure machine of a queue.

mod machine;
mod beginning;
mod page_start;
mod running;

pub(crate) use beginning::CONTROLS_TIME;

pub(super) use machine::{DISCARDED, Outcome, Queue, Times};
