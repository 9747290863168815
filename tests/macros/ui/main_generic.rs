//! A generic entry point.

#![allow(unused)]

#[noex::main]
async fn main<T>() {}
