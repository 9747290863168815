//! A runtime without worker threads.

#![allow(unused)]

#[noex::main(worker_threads = 0)]
async fn main() {}
