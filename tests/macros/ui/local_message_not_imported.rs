//! A derive without its import.

#[derive(LocalMessage)]
struct Tick;

fn main() {}
