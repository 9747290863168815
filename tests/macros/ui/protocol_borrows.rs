//! A protocol message with a borrowed parameter.

#![allow(unused)]

use noex::prelude::*;

#[noex::protocol]
trait Store {
    #[call]
    fn get(&self, key: &str) -> Option<u64>;
}

fn main() {}
