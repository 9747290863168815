//! `implements` with a trait that is not a protocol.

#![allow(unused)]

use noex::prelude::*;

trait Store {
    fn get(&self, key: String) -> Option<u64>;
}

struct Memory;

#[noex::server(implements(Store))]
impl Memory {
    fn init() -> Self {
        Self
    }

    #[call]
    fn get(&self, key: String) -> Option<u64> {
        None
    }
}

fn main() {}
