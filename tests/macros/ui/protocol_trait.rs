//! Protocols with a const parameter, a supertrait, an associated type, an unknown argument, a name
//! for several types, or a cast that returns a `Result`.

#![allow(unused)]

use noex::prelude::*;

#[noex::protocol]
trait Store<const N: usize> {
    #[call]
    fn get(&self, key: String) -> u64;
}

#[noex::protocol]
trait Audited: Send {
    type Key;

    #[call]
    fn done(&self) -> u64;
}

#[noex::protocol(remote)]
trait Counter {
    #[call]
    fn count(&self) -> u64;
}

#[noex::protocol(name = "sink")]
trait Sink<T> {
    #[cast]
    fn put(&mut self, item: T);
}

#[noex::protocol]
trait Writer<T> {
    #[cast]
    fn write(&mut self, item: T) -> std::io::Result<()>;
}

fn main() {}
