//! What the programs of `benches/run fanout`, `chat` and `simulated` share.

mod worker;
mod memory;
pub mod chat;

pub use memory::allocated_bytes;
pub use worker::{Requests, Worker, answer, free_addr};
