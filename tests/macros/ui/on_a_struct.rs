//! `#[noex::server]` on a struct.

#![allow(unused)]

#[noex::server]
struct Counter {
    n: u64,
}

fn main() {}
