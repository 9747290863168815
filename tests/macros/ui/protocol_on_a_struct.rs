//! `#[noex::protocol]` on a struct.

#![allow(unused)]

use noex::prelude::*;

#[noex::protocol]
struct Store {
    key: String,
}

fn main() {}
