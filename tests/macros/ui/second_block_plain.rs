//! Handlers in a second block without the macro.

#![allow(unused)]

use noex::prelude::*;

struct Counter;

#[noex::server]
impl Counter {
    fn init() -> Self {
        Self
    }
}

impl Counter {
    #[call]
    fn get(&self) -> u64 {
        0
    }

    #[cast]
    fn reset(&mut self) {}
}

fn main() {}
