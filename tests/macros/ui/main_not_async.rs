//! An entry point that is not async.

#![allow(unused)]

#[noex::main]
fn main() {}
