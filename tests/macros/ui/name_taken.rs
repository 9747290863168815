//! Handlers with names that every server or reference already has.

#![allow(unused)]

use noex::prelude::*;

struct Counter;

#[noex::server]
impl Counter {
    fn init() -> Self {
        Self
    }

    #[call]
    fn ended(&self) -> bool {
        false
    }

    #[cast]
    fn start(&mut self) {}
}

fn main() {}
