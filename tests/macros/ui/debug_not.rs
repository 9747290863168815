//! The `debug` argument for a server that does not implement `Debug`.

#![allow(unused)]

use noex::prelude::*;

struct Counter;

#[noex::server(debug)]
impl Counter {
    fn init() -> Self {
        Self
    }
}

fn main() {}
