//! Two `#[info]` handlers for the same type.

#![allow(unused)]

use noex::prelude::*;

struct Counter;

#[noex::server]
impl Counter {
    fn init() -> Self {
        Self
    }

    #[info]
    fn one(&mut self, down: noex::process::Down) {}

    #[info]
    fn two(&mut self, down: noex::process::Down) {}
}

fn main() {}
