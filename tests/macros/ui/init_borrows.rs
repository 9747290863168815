//! An `init` with a borrowed parameter.

#![allow(unused)]

use noex::prelude::*;

struct Counter;

#[noex::server]
impl Counter {
    fn init(name: &str) -> Self {
        Self
    }
}

fn main() {}
