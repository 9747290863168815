//! Protocol messages without a marker, or with the marker of a server.

#![allow(unused)]

use noex::prelude::*;

#[noex::protocol]
trait Store {
    fn get(&self, key: String) -> u64;

    #[info]
    fn down(&mut self, down: noex::process::Down);
}

fn main() {}
