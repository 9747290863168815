//! Canaries and drained nodes, as an operator sees them.

pub(crate) mod operator;
mod bank;
mod load;
mod canary;
mod take_back;
mod draining;
mod input;
mod store_front;
mod promoting;
mod slow_release;
