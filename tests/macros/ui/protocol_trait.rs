//! Protocols with a type parameter, a supertrait, an associated type, or an unknown argument.

#![allow(unused)]

use noex::prelude::*;

#[noex::protocol]
trait Store<T> {
    #[call]
    fn get(&self, key: String) -> u64;
}

#[noex::protocol]
trait Audited: Send {
    type Key;

    #[call]
    fn done(&self) -> u64;
}

#[noex::protocol(local)]
trait Counter {
    #[call]
    fn count(&self) -> u64;
}

fn main() {}
