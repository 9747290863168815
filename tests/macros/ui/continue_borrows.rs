//! A `#[continue_]` handler with a borrowed parameter.

#![allow(unused)]

use noex::prelude::*;

struct Counter;

#[noex::server]
impl Counter {
    fn init() -> Self {
        Self
    }

    #[continue_]
    fn load(&mut self, key: &str) {}
}

fn main() {}
