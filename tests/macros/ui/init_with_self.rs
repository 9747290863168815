//! An `init` that takes `self`.

#![allow(unused)]

use noex::prelude::*;

struct Counter;

#[noex::server]
impl Counter {
    fn init(&self) -> Self {
        Self
    }
}

fn main() {}
