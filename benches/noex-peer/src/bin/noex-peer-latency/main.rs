//! noex with its defaults, except for longer timeouts. It only uses the API of 0.1.9, so that this
//! release can be the baseline.

mod node;
mod local;
mod stage;
mod remote;
mod cluster;

use harness::latency::{Bench, Entities};
use harness::tokio_builder;

use crate::local::{Cart, Peer};
use crate::remote::Client;

fn main() {
    node::bind_thread();
    let mut builder = tokio_builder("mt2");
    // The same as under `#[noex::main]`.
    builder.event_interval(16);
    let bench = Bench::with_builder("noex", builder.on_thread_start(node::bind_thread));
    match bench.input() {
        "T0.local" => {
            bench.run(node::start_local());
            bench.quiet_node::<Peer>();
        }
        "T0.remote" | "T2.1us" | "T2.20us" => bench.remote_calls::<Client>(),
        "T1" => {
            bench.run(node::start_local());
            bench.loop_of_casts::<Peer>();
        }
        "T3" => cluster::crash_beside_idle_processes(&bench),
        "T4.many" | "T4.few" => {
            bench.run(node::start_local());
            bench.timers::<Peer>();
        }
        "T5" => cluster::loss_of_names(&bench),
        "T6" => {
            bench.run(node::start_local());
            bench.run(Cart::start_host());
            // A new host claims its slots after 0.5 s. The load would pile up until then.
            bench.run(Peer::call_entity(u64::MAX));
            bench.starts_of_entities::<Peer>();
        }
        "T7" => cluster::second_host(&bench),
        "T8.pipeline" => {
            bench.run(node::start_local());
            bench.pipeline::<stage::Peer>();
        }
        "T8.blocked" => {
            bench.run(node::start_local());
            bench.blocked_receiver::<stage::Peer>();
        }
        "T8.backlog" => {
            bench.run(node::start_local());
            bench.backlog_beside_calls::<stage::Peer>();
        }
        input => panic!("unknown figure: {input}"),
    }
    bench.exit();
}
