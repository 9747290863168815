//! The steps of each figure.

use std::thread::sleep;
use std::time::{Duration, Instant};

use harness::{processor_time, scaled};

use crate::cluster::{Cluster, ask};

/// Each result has a name, a value and a unit.
type Results = Vec<(&'static str, f64, &'static str)>;

/// A younger child could have caused the crash of its node, so its restart would be delayed.
const MINIMUM_AGE: Duration = Duration::from_secs(12);

/// The time in which the nodes drop what they keep about a terminated child.
const CLEANUP_TIME: Duration = Duration::from_secs(15);

/// The Erlang peer has the same limit.
const START_SECONDS_MAX: u64 = 6;

pub fn starts(cluster: &Cluster, count: u64, callers: &str) -> Results {
    let heap_before = cluster.sum("heap");
    let cpu_before = cpu_micros(cluster);
    let request = format!("start {count} {callers} {START_SECONDS_MAX}");
    let rate = ask(cluster.caller(), &request);

    let started = cluster.sum("running");
    vec![
        ("rate", rate, "starts/s"),
        ("started", started, "children"),
        (
            "cpu",
            (cpu_micros(cluster) - cpu_before) / started,
            "us/start",
        ),
        (
            "memory",
            (cluster.sum("heap") - heap_before) / started,
            "B/child",
        ),
    ]
}

pub fn failover(mut cluster: Cluster, count: u64, victim: usize) -> Results {
    if !cluster.is_fixed {
        ask(cluster.caller(), &format!("start {count} 64"));
    }
    cluster.wait_until_running(count);
    let started = Instant::now();

    let call_each = format!("call {count} 64 {count}");
    ask(cluster.caller(), &call_each);
    let one = ask(
        cluster.caller(),
        &format!("call {} 1 {count}", scaled(20_000)),
    );
    let many = ask(
        cluster.caller(),
        &format!("call {} 64 {count}", scaled(300_000)),
    );
    sleep(MINIMUM_AGE.saturating_sub(started.elapsed()));

    let mut victim = cluster.nodes.remove(victim);
    let lost = ask(&victim, "running");
    let killed = Instant::now();
    victim.kill();
    cluster.wait_until_running(count);
    let recovery = killed.elapsed();
    // The figure fails unless each child answers.
    cluster.sum(&call_each);

    vec![
        ("calls.1", one, "calls/s"),
        ("calls.64", many, "calls/s"),
        ("lost", lost, "children"),
        ("recovery", recovery.as_secs_f64() * 1e3, "ms"),
    ]
}

pub fn churn(cluster: &Cluster, count: u64) -> Results {
    let mut results = Vec::new();
    if let Some(rows) = cluster.rows() {
        results.push(("rows.before", rows, "rows"));
    }

    // The first tenth lets queues and buffers grow to their working size.
    let tenth = count / 10;
    ask(cluster.caller(), &format!("churn {tenth} 64"));
    sleep(CLEANUP_TIME);
    results.push(("memory.tenth", cluster.sum("heap"), "B"));

    let rate = ask(cluster.caller(), &format!("churn {} 64", count - tenth));
    assert_eq!(cluster.sum("running"), 0.0);
    sleep(CLEANUP_TIME);
    results.push(("memory.all", cluster.sum("heap"), "B"));
    results.push(("rate", rate, "children/s"));

    cluster.purge();
    if let Some(rows) = cluster.rows() {
        results.push(("rows.purged", rows, "rows"));
    }
    results
}

fn cpu_micros(cluster: &Cluster) -> f64 {
    let times = cluster.nodes.iter().map(|node| processor_time(node.pid()));
    times.sum::<Duration>().as_secs_f64() * 1e6
}
