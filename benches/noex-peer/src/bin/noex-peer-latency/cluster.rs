//! The workloads in which a second node crashes or becomes a host. The probes are local calls on
//! the first node. Both processes run the same function, and the second one never returns from it.

use std::thread;
use std::time::{Duration, Instant};

use harness::latency::{Bench, Entities, Server, ServerProcess, port_to_serve, wait_until};
use harness::{ready, scaled};
use noex::prelude::*;

use crate::local::{Cart, Idle, Peer};
use crate::node;

/// More than a second, because a node may reconnect if a session fails within its first second.
const OLD_SESSION_AGE: Duration = Duration::from_millis(1_200);
/// A little less than the 10 s that a new host waits for its slots.
const BEFORE_MOVES: Duration = Duration::from_millis(9_500);
/// The moves are over if no entity has left for this long.
const AFTER_MOVES: Duration = Duration::from_secs(1);

/// The second node is killed. None of the million processes of the first one is linked to it.
pub fn crash_beside_idle_processes(bench: &Bench) {
    let (node, mut second) = start_nodes(bench, async {}, async {});
    let count = scaled(1_000_000);
    bench.run(async move {
        for _ in 0..count {
            Peer::start().await;
        }
    });
    thread::sleep(OLD_SESSION_AGE);

    let mut events = node.cluster().subscribe();
    let node_down = async move {
        loop {
            let event = events.next().await.expect("the node runs");
            if let Ok(ClusterEvent::NodeDown { .. }) = event {
                return Instant::now();
            }
        }
    };
    let delay = bench.probe_locally::<Peer, _>(|| {
        let killed = Instant::now();
        second.kill();
        bench.run(node_down) - killed
    });
    bench.report_time("node_down", delay);
}

/// The second node is killed while its servers have 100,000 global names.
pub fn loss_of_names(bench: &Bench) {
    let count = scaled(100_000);
    let names: Vec<_> = (0..count).map(|number| format!("name-{number}")).collect();
    let to_register = names.clone();
    let register = async move {
        for name in to_register {
            let start = Idle::start(()).name(Global(name));
            start.await.expect("the server starts");
        }
    };
    let (node, mut second) = start_nodes(bench, register, async {});
    let has_holder = |name| node.registry().whereis(name).is_some();
    for name in &names {
        wait_until("all names have arrived", || has_holder(name));
    }
    thread::sleep(OLD_SESSION_AGE);

    let duration = bench.probe_locally::<Peer, _>(|| {
        let killed = Instant::now();
        second.kill();
        // A sample is enough, and takes no processor time from the node.
        for name in names.iter().step_by(100) {
            wait_until("all names are free", || !has_holder(name));
        }
        killed.elapsed()
    });
    bench.report_time("duration", duration);
}

/// The second node becomes a host, and takes half of 200,000 movable entities.
pub fn second_host(bench: &Bench) {
    let signal = Global("entities are running");
    let (node, _second) = start_nodes(bench, async {}, async move {
        signal.wait_for_holder().await.expect("the node runs");
        Cart::start_host().await;
    });
    let count = scaled(200_000);
    bench.run(async move {
        Cart::start_host().await;
        for key in 0..count {
            Peer::call_entity(key).await;
        }
        let start = Idle::start(()).name(signal);
        start.await.expect("the server starts");
    });
    let before = node.local().process_count();
    let moved = || before.saturating_sub(node.local().process_count());
    thread::sleep(BEFORE_MOVES);
    assert_eq!(moved(), 0, "the probes begin before the moves");

    let duration = bench.probe_locally::<Peer, _>(|| {
        wait_until("an entity has moved", || moved() > 0);
        let first_move = Instant::now();
        let mut last_move = first_move;
        let mut most = 0;
        wait_until("the moves are over", || {
            let moved = moved();
            if moved > most {
                most = moved;
                last_move = Instant::now();
            }
            most as u64 > count / 3 && last_move.elapsed() > AFTER_MOVES
        });
        last_move - first_move
    });
    bench.report_time("duration", duration);
    bench.report("moved", moved() as f64, "entities");
}

/// Returns the first node and the second process, once they are connected. The second process runs
/// `before_join` and `after_join` instead, and then waits to be killed.
fn start_nodes(
    bench: &Bench,
    before_join: impl Future<Output = ()> + Send + 'static,
    after_join: impl Future<Output = ()> + Send + 'static,
) -> (&'static Node, ServerProcess) {
    if let Some(port) = port_to_serve() {
        bench.run(node::listen(port));
        bench.run(before_join);
        ready();
        bench.run(after_join);
        loop {
            thread::park();
        }
    }

    let second = ServerProcess::start();
    let node = bench.run(node::join(second.port));
    wait_until("the nodes are connected", || {
        !node.cluster().connected_nodes().is_empty()
    });
    (node, second)
}
