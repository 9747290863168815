//! The part of the flow control between nodes that processes use. `noex-cluster` implements the
//! rest.
//!
//! A node needs *credit* to send a message to another node. The credit is returned once the
//! receiver takes the message out of its mailbox. Without credit, a message is rejected or has to
//! wait.

mod message_flow;
mod line;
mod line_wait;
mod waiting;

pub use line::Line;
pub use message_flow::{Account, MessageFlow, Order};
pub use waiting::{Deferred, Waiting, defer, pause};
