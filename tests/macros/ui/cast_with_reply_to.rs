//! A cast that takes a `ReplyTo`.

#![allow(unused)]

use noex::prelude::*;

struct Counter;

#[noex::server]
impl Counter {
    fn init() -> Self {
        Self
    }

    #[cast]
    fn add(&mut self, reply: ReplyTo<u64>) {}
}

fn main() {}
