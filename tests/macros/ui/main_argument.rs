//! An unknown argument of `#[noex::main]`.

#![allow(unused)]

#[noex::main(threads = 4)]
async fn main() {}
