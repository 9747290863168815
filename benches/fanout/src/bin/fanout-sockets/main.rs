//! `benches/run chat`: WebSockets on two nodes of `examples/chat`.
//!
//! The clients of each node are in a worker, so that no process needs more open files than a node.
//! A broadcast is one line in each room, all at once. The next begins when all clients have theirs.

mod chat_node;
mod clients;

use std::time::{Duration, Instant, SystemTime};

use fanout::Worker;
use futures_util::future::join_all;
use harness::{arg, emit, pct, scaled, tokio_rt};

use crate::chat_node::ChatNode;
use crate::clients::{Arrivals, Crowd, Request};

const ROOM_SIZE: u64 = 50;

fn main() {
    match arg("--worker") {
        Some(addr) => {
            let addr = addr.parse().expect("--worker takes an address");
            tokio_rt("ct").block_on(clients::serve(addr));
        }
        None => tokio_rt("ct").block_on(measure()),
    }
}

async fn measure() {
    let count = scaled(15_000);
    let crowd = match figure().as_str() {
        "W1.guests" => Crowd {
            count,
            room_size: count,
            has_names: false,
        },
        "W2.members" => Crowd {
            count,
            room_size: ROOM_SIZE / 2,
            has_names: true,
        },
        other => panic!("unknown figure: {other}"),
    };
    let first = ChatNode::start("a", None).await;
    let second = ChatNode::start("b", Some(&first)).await;
    let nodes = [first, second];
    let mut workers = nodes.each_ref().map(|node| Worker::start(node.http_addr));

    let resident = || nodes.iter().map(ChatNode::resident_bytes).sum::<f64>();
    let before = resident();
    let memory_each = || (resident() - before) / (2 * count) as f64;
    let start = Instant::now();
    join_all(
        workers
            .iter_mut()
            .map(|worker| worker.ask::<()>(Request::Connect(crowd))),
    )
    .await;
    report("connect", start.elapsed().as_secs_f64(), "s");

    // The first line waits for the changes of the lists that are still on their way.
    broadcast(&mut workers, 100).await;
    report("memory_each", memory_each(), "B");

    // The long lines fill the buffers of the clients that never read.
    for (label, size, broadcasts) in [("100B", 100, 10), ("1kB", 1_000, 50)] {
        let processor_time = || nodes.iter().map(ChatNode::processor_time).sum::<Duration>();
        let before = processor_time();
        let mut total = Arrivals::default();
        for _ in 0..broadcasts {
            total.extend(broadcast(&mut workers, size).await);
        }
        let each = (processor_time() - before).as_micros() as f64 / total.micros.len() as f64;
        report(&format!("{label}.cpu_each"), each, "us");
        report(&format!("{label}.lost"), total.lost as f64, "lines");
        for (name, share) in [("p50", 0.5), ("p99", 0.99), ("max", 1.0)] {
            let delay = pct(&mut total.micros, share) / 1e3;
            report(&format!("{label}.{name}"), delay, "ms");
        }
    }
    report("memory_each_at_end", memory_each(), "B");
    let closed: u64 = nodes.iter().map(ChatNode::closed_for_not_reading).sum();
    report("closed_for_not_reading", closed as f64, "clients");
}

async fn broadcast(workers: &mut [Worker; 2], size: usize) -> Arrivals {
    let since = SystemTime::now();
    workers[0].ask::<()>(Request::Say { size }).await;
    let mut total = Arrivals::default();
    for worker in workers {
        total.extend(worker.ask(Request::Collect { since }).await);
    }
    total
}

fn report(name: &str, value: f64, unit: &str) {
    let figure = format!("{}.{name}", figure());
    emit("noex:chat", "mt2", &figure, value, unit);
}

fn figure() -> String {
    arg("--only").expect("--only names a figure")
}
