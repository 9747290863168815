//! An `init` that returns nothing.

#![allow(unused)]

use noex::prelude::*;

struct Counter;

#[noex::server]
impl Counter {
    fn init(start: u64) {}
}

fn main() {}
