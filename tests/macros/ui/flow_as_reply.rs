//! The `Flow` of noex as the reply of a local server, and in a protocol.

#![allow(unused)]

use noex::prelude::*;

struct Counter;

#[noex::server(local)]
impl Counter {
    fn init() -> Self {
        Self
    }

    #[call]
    fn finish(&mut self) -> Flow {
        Flow::Continue
    }
}

#[noex::protocol]
trait Store {
    #[call]
    fn close(&mut self) -> (u64, Flow);
}

fn main() {}
