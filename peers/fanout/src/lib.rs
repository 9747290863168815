//! What the programs of `peers/run fanout` and `peers/run chat` share.

mod worker;

pub use worker::{Requests, Worker, answer, free_addr};
