//! A method with two markers.

#![allow(unused)]

use noex::prelude::*;

struct Counter;

#[noex::server]
impl Counter {
    fn init() -> Self {
        Self
    }

    #[call]
    #[cast]
    fn get(&self) {}
}

fn main() {}
