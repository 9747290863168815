//! The children of a distributed supervisor on three processes. `benches/run` describes the figures.
//!
//! The variants are `dynamic`, `postgres` (the same with a store), and `fixed` (a fixed list).

mod cluster;
mod figures;
#[path = "../../fanout/src/memory.rs"]
mod memory;
mod node;

use std::process::ExitCode;

use harness::{arg, emit, scaled};

use crate::cluster::Cluster;

fn main() -> ExitCode {
    if std::env::args().any(|argument| argument == "--node") {
        return node::main();
    }

    let variant = arg("--variant").expect("--variant is required");
    let figure = arg("--only").expect("--only is required");
    let parts = Vec::from_iter(figure.split('.'));
    let thousands = parts[1].trim_end_matches('k').parse::<u64>();
    let count = scaled(1_000 * thousands.expect("a figure has a size, such as 10k"));

    let cluster = Cluster::start(&variant, count);
    let results = match parts[..] {
        ["C1", _, callers] => figures::starts(&cluster, count, callers),
        ["C2", _, "first"] => figures::failover(cluster, count, 0),
        ["C2", _, "last"] => figures::failover(cluster, count, 2),
        ["C3", _] => figures::churn(&cluster, count),
        _ => panic!("there is no figure {figure}"),
    };
    for (name, value, unit) in results {
        let peer = format!("noex:{variant}");
        emit(&peer, "mt2", &format!("{figure}.{name}"), value, unit);
    }
    ExitCode::SUCCESS
}
