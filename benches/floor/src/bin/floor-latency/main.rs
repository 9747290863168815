//! Tokio tasks with bounded channels, and a one-shot channel for each reply.

mod server;
mod stage;
mod tcp;

use harness::latency::Bench;

use crate::server::Task;
use crate::stage::Worker;
use crate::tcp::Client;

fn main() {
    let bench = Bench::new("floor:tokio");
    match bench.input() {
        "T0.local" => bench.quiet_node::<Task>(),
        "T0.remote" | "T2.1us" | "T2.20us" => bench.remote_calls::<Client>(),
        "T1" => bench.loop_of_casts::<Task>(),
        "T4.many" | "T4.few" => bench.timers::<Task>(),
        "T6" => bench.starts_of_entities::<Task>(),
        "T8.pipeline" => bench.pipeline::<Worker>(),
        "T8.blocked" => bench.blocked_receiver::<Worker>(),
        "T8.backlog" => bench.backlog_beside_calls::<Worker>(),
        input => panic!("unknown figure: {input}"),
    }
    bench.exit();
}
