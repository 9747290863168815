//! F3: members with values enter one group within a second, a third of them on each of three nodes.
//! Each node has one task that watches the group.

use std::collections::HashSet;
use std::fmt::Debug;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use fanout::{Requests, Worker, answer};
use futures_util::future::join_all;
use harness::processor_time;
use noex::prelude::*;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::field::Field;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::prelude::*;
use tracing_subscriber::{Layer, layer};

use crate::peer::Role;
use crate::{node, report};

const NAME: &str = "noex:enter";
const GROUP: Group<&str> = Group("online");
const NODES: usize = 3;
const PERIOD: Duration = Duration::from_secs(1);
/// A tenth of the default, so that heartbeats are due while the members enter. One counts as missed
/// after 625 ms of silence.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

static MISSED_HEARTBEATS: AtomicU64 = AtomicU64::new(0);

#[derive(Serialize, Deserialize)]
enum Request {
    WaitForCluster,
    Enter { first: u64 },
}

#[derive(Serialize, Deserialize)]
struct Outcome {
    elapsed: Duration,
    processor_time: Duration,
    missed_heartbeats: u64,
}

#[derive(Clone, Serialize, Deserialize)]
struct Person {
    name: String,
    is_typing: bool,
}

pub async fn run(role: Role, count: u64) {
    tracing_subscriber::registry()
        .with(LevelFilter::INFO)
        .with(HeartbeatLog)
        .init();
    let node = node::start(node::config(role).heartbeat_interval(HEARTBEAT_INTERVAL)).await;
    let Role::First(addr) = role else {
        return serve(&node, count).await;
    };
    let mut workers: Vec<_> = (1..NODES).map(|_| Worker::start(addr)).collect();
    node::settled(&node, NODES - 1).await;
    for worker in &mut workers {
        worker.ask::<()>(Request::WaitForCluster).await;
    }

    let mut answers = Vec::new();
    for (first, worker) in (1..).zip(&mut workers) {
        answers.push(worker.ask::<Outcome>(Request::Enter { first }));
    }
    let (others, mut total) = tokio::join!(join_all(answers), measure(0, count));
    for other in others {
        total.elapsed = total.elapsed.max(other.elapsed);
        total.processor_time += other.processor_time;
        total.missed_heartbeats += other.missed_heartbeats;
    }

    let each = total.processor_time.as_micros() as f64 / count as f64;
    let missed = total.missed_heartbeats as f64;
    report(NAME, "", total.elapsed.as_secs_f64(), "s");
    report(NAME, ".cpu_each", each, "us");
    report(NAME, ".missed", missed, "heartbeats");
}

async fn serve(node: &Node, count: u64) {
    node::settled(node, NODES - 1).await;
    let mut requests = Requests::open();
    while let Some(request) = requests.recv().await {
        match request {
            Request::WaitForCluster => answer(()),
            Request::Enter { first } => answer(measure(first, count).await),
        }
    }
}

/// Enters the members of this node, and waits until it lists those of all nodes.
async fn measure(first: u64, count: u64) -> Outcome {
    let mut changes = GROUP.watch::<Person>().expect("the node runs");
    let before = processor_time(std::process::id());
    let start = Instant::now();
    for number in (first..count).step_by(NODES) {
        let at = start + PERIOD.mul_f64(number as f64 / count as f64);
        tokio::spawn(enter(number, at));
    }

    let mut members = HashSet::new();
    while members.len() < count as usize {
        for (pid, person) in changes.recv().await.expect("the node runs") {
            assert!(person.is_some(), "a node is down");
            members.insert(pid);
        }
    }
    let elapsed = start.elapsed();

    // A silence that has begun by now is reported within this time.
    sleep(HEARTBEAT_INTERVAL.mul_f64(1.5)).await;
    Outcome {
        elapsed,
        processor_time: processor_time(std::process::id()) - before,
        missed_heartbeats: MISSED_HEARTBEATS.load(Relaxed),
    }
}

async fn enter(number: u64, at: Instant) {
    sleep_until(at).await;
    let person = Person {
        name: format!("user {number}"),
        is_typing: false,
    };
    let _member = GROUP.enter(&person).await.expect("the node runs");
    std::future::pending().await
}

/// Counts the log lines with which the failure detector reports a missed heartbeat.
struct HeartbeatLog;

impl<S: tracing::Subscriber> Layer<S> for HeartbeatLog {
    fn on_event(&self, event: &tracing::Event<'_>, _cx: layer::Context<'_, S>) {
        event.record(&mut |_: &Field, value: &dyn Debug| {
            if format!("{value:?}").contains("node_suspected") {
                MISSED_HEARTBEATS.fetch_add(1, Relaxed);
            }
        });
    }
}
