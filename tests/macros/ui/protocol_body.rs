//! A protocol message with a body.

#![allow(unused)]

use noex::prelude::*;

#[noex::protocol]
trait Store {
    #[call]
    fn get(&self, key: String) -> u64 {
        0
    }
}

fn main() {}
