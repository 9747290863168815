//! `#[noex::server]` on the impl block of a trait.

#![allow(unused)]

trait Count {
    fn init() -> Self;
}

struct Counter;

#[noex::server]
impl Count for Counter {
    fn init() -> Self {
        Self
    }
}

fn main() {}
