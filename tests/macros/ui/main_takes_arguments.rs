//! An entry point with a parameter.

#![allow(unused)]

#[noex::main]
async fn main(arguments: Vec<String>) {}
