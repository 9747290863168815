//! Handlers in a second block.

#![allow(unused)]

use noex::prelude::*;

struct Counter;

#[noex::server]
impl Counter {
    fn init() -> Self {
        Self
    }
}

#[noex::server]
impl Counter {
    #[cast]
    fn reset(&mut self) {}
}

fn main() {}
