//! The Rust peers of `benches/run fanout`. `--variant` is `listen`, `connect` or `floor`, and
//! `--only` names one figure.

mod peer;
mod floor;
mod node;
mod groups;
mod connections;
mod deliveries;
mod new_readers;
mod reconnect;
mod chat_cluster;

use harness::{arg, emit, scaled};

use crate::connections::Connect;
use crate::floor::Floor;
use crate::groups::Listen;
use crate::peer::{Peer, Role};

fn main() {
    let runtime = node::runtime();
    let task = match arg("--variant").as_deref().unwrap_or("listen") {
        "listen" => runtime.spawn(measure::<Listen>()),
        "connect" => runtime.spawn(measure::<Connect>()),
        "floor" => runtime.spawn(measure::<Floor>()),
        other => panic!("unknown variant: {other}"),
    };
    runtime.block_on(task).expect("the workload does not panic");
    // This skips the orderly end of up to 100,000 readers.
    std::process::exit(0);
}

async fn measure<P: Peer>() {
    let role = Role::from_arguments();
    match figure().as_str() {
        "F1.1k.100B" => deliveries::run::<P>(role, 1_000, 100).await,
        "F1.1k.10kB" => deliveries::run::<P>(role, 1_000, 10_000).await,
        "F1.10k.100B" => deliveries::run::<P>(role, 10_000, 100).await,
        "F1.10k.10kB" => deliveries::run::<P>(role, 10_000, 10_000).await,
        "F2.one" => new_readers::run::<P>(role, scaled(50_000), 1).await,
        "F2.eight" => new_readers::run::<P>(role, 8 * scaled(6_250), scaled(6_250)).await,
        "F2.50k" => new_readers::run::<P>(role, scaled(50_000), 50_000).await,
        "F2.100k" => new_readers::run::<P>(role, scaled(100_000), 100_000).await,
        "F3.10k" => reconnect::run(role, scaled(10_000)).await,
        "F3.20k" => reconnect::run(role, scaled(20_000)).await,
        "F3.40k" => reconnect::run(role, scaled(40_000)).await,
        "F4.10" => chat_cluster::run(role, 10).await,
        "F4.30" => chat_cluster::run(role, 30).await,
        other => panic!("unknown figure: {other}"),
    }
}

fn report(peer: &str, suffix: &str, value: f64, unit: &str) {
    emit(peer, "mt2", &(figure() + suffix), value, unit);
}

fn figure() -> String {
    arg("--only").expect("--only names a figure")
}
