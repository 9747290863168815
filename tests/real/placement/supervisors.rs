//! The same program on several nodes, which share the children of a distributed supervisor. All
//! nodes call all children by name while nodes are restarted, killed and suspended.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use noex::prelude::*;
use noex_testkit::{
    TIMEOUT, assert_in_time, eventually, free_port, is_long_run, retry_after_stall,
};
use rustix::process::Signal;
use test_servers::worker::find;
use tokio::time::sleep;

use crate::membership::first_line::start_together;
use crate::nodes::plan::{INTERVAL, NodeProcess, Plan, THRESHOLD, config};
use crate::placement::places::{Places, agreed_places, check_time, count, places_of};

/// The workers of most tests.
const WORKERS: usize = 20;

/// Nodes that run `tests/programs/workers.rs`, with `settings` as environment variables.
struct Cluster {
    ports: Vec<u16>,
    /// The number of workers that answer calls.
    workers: usize,
    settings: Vec<(&'static str, usize)>,
    running: Vec<NodeProcess>,
}

/// The results of all calls.
#[derive(Debug, Default)]
struct Calls {
    answered: u64,
    failed: u64,
    errors: BTreeMap<String, u64>,
    slowest: Duration,
}

impl Cluster {
    /// Starts the nodes at the same time.
    fn start(nodes: usize, workers: usize, settings: &[(&'static str, usize)]) -> Self {
        let mut cluster = Self {
            workers,
            ports: (0..nodes).map(|_| free_port()).collect(),
            settings: settings.to_vec(),
            running: Vec::new(),
        };
        cluster.running = start_together((0..nodes).map(|node| cluster.plan(node)));
        cluster
    }

    fn plan(&self, node: usize) -> Plan {
        let plan = Plan::new(&format!("n{node}")).program("workers");
        let plan = plan.port(self.ports[node]).log("info");
        let plan = plan.variable("TEST_HOSTS", &self.ports.len());
        // A node that runs alone would start children that already run on other nodes. So give it
        // enough time to join.
        let plan = plan.variable("NOEX_JOIN_TIMEOUT", "1m");
        let seeds = self.ports.iter().map(|port| format!("127.0.0.1:{port}"));
        let plan = seeds.fold(plan, |plan, seed| plan.seed(&seed));
        let settings = self.settings.iter();
        settings.fold(plan, |plan, (name, value)| plan.variable(name, value))
    }

    /// Waits until all nodes agree where the workers are, and none of them is in `gone`.
    async fn places(&self, gone: &Places) -> Places {
        agreed_places(&self.running, self.workers, gone).await
    }

    /// Restarts each node in turn: `end` ends it. Only its own workers may move.
    async fn restart_each(&mut self, end: impl Fn(&mut NodeProcess)) -> Calls {
        let mut calls = Calls::default();
        for node in 0..self.ports.len() {
            let before = self.places(&Places::new()).await;
            let (gone, others): (Places, Places) = before
                .into_iter()
                .partition(|(_, place)| place.starts_with(&format!("n{node} ")));
            end(&mut self.running[node]);
            calls.add(&self.running[node]);
            if node == 0 {
                // The other nodes must not depend on the restart. Later nodes come back at once.
                agreed_places(&self.running[1..], self.workers, &gone).await;
            }
            self.running[node] = self.plan(node).start();
            let after = self.places(&gone).await;
            for (worker, place) in others {
                assert_eq!(after[&worker], place, "worker {worker} has moved");
            }
        }
        calls
    }

    /// Stops all nodes. Returns the results of their calls.
    fn stop(self, mut calls: Calls) -> Calls {
        for node in &self.running {
            node.signal(Signal::TERM);
        }
        for mut node in self.running {
            assert!(node.ended(TIMEOUT), "the exit code of {} is not 0", node.id);
            calls.add(&node);
        }
        println!("measured: {calls:?}");
        assert!(calls.answered > 0, "no node has reported an answered call");
        calls
    }
}

impl Calls {
    /// Adds the calls of a node that has ended.
    fn add(&mut self, node: &NodeProcess) {
        for line in node.all_lines() {
            let words: Vec<&str> = line.split(' ').collect();
            match words[..] {
                [
                    answered,
                    "answered,",
                    _,
                    "failed,",
                    "slowest",
                    slowest,
                    "ms",
                ] => {
                    self.answered += answered.parse::<u64>().unwrap();
                    let slowest = Duration::from_millis(slowest.parse().unwrap());
                    self.slowest = self.slowest.max(slowest);
                }
                ["failed", _, ref error @ .., "after", _] => {
                    self.failed += 1;
                    *self.errors.entry(error.join(" ")).or_default() += 1;
                }
                _ => {}
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c62_nodes_that_are_restarted_in_turn_fail_no_call_and_restart_no_other_child() {
    let mut cluster = Cluster::start(4, WORKERS, &[]);
    let restart = |node: &mut NodeProcess| {
        node.signal(Signal::TERM);
        assert!(node.ended(TIMEOUT), "the exit code is not 0");
    };
    let calls = cluster.restart_each(restart).await;
    let calls = cluster.stop(calls);
    assert_eq!(calls.failed, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c53_only_calls_in_flight_to_a_killed_node_fail_and_only_its_children_move() {
    let mut cluster = Cluster::start(4, WORKERS, &[]);
    let calls = cluster.restart_each(|node| node.kill()).await;
    let calls = cluster.stop(calls);
    let mut errors = calls.errors.keys();
    assert!(errors.all(|error| error == "NoConnection { sent: true }"));
    check_time("slowest call", calls.slowest, Duration::from_millis(250));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c64_children_that_replace_those_of_a_suspended_node_stay_when_it_is_back() {
    let cluster = Cluster::start(4, WORKERS, &[]);
    let before = cluster.places(&Places::new()).await;
    let (gone, others): (Places, Places) = before
        .into_iter()
        .partition(|(_, place)| place.starts_with("n2 "));
    let all = &cluster.running;
    let there = &cluster.running[2..3];
    let started = (count(all, "started "), count(there, "started "));
    let suspended = &cluster.running[2];
    suspended.signal(Signal::STOP);
    sleep(3 * INTERVAL * THRESHOLD).await;
    let during = places_of(&cluster.running[0]);
    suspended.signal(Signal::CONT);
    let after = cluster.places(&gone).await;
    assert_eq!(after, during);
    assert!(others.iter().all(|(worker, place)| after[worker] == *place));
    let expected = (started.0 + gone.len(), started.1);
    assert_eq!((count(all, "started "), count(there, "started ")), expected);
    cluster.stop(Calls::default());
}

#[test]
fn contract_c53_a_child_that_always_fails_is_restarted_less_and_less_often_and_alone() {
    retry_after_stall(async || {
        let seconds = if is_long_run() { 60 } else { 5 };
        let cluster = Cluster::start(
            3,
            5,
            &[
                ("TEST_WORKERS", 6),
                ("TEST_BROKEN_WORKER", 2),
                ("TEST_CALLS", 20),
            ],
        );
        let before = cluster.places(&Places::new()).await;
        sleep(Duration::from_secs(seconds)).await;
        assert_eq!(cluster.places(&Places::new()).await, before);
        let restarts = count(&cluster.running, "started ") - before.len();
        println!("measured: {restarts} starts");
        assert_in_time!((3..=20).contains(&restarts), "{restarts} starts");
        assert_eq!(cluster.stop(Calls::default()).failed, 0);
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c46_programs_that_start_together_start_a_server_that_is_missing_once() {
    let cluster = Cluster::start(
        12,
        1,
        &[("TEST_WORKERS", 1), ("TEST_SINGLE", 1), ("TEST_CALLS", 5)],
    );
    cluster.places(&Places::new()).await;
    eventually("one worker runs", async || {
        let nodes = &cluster.running;
        count(nodes, "started ") == count(nodes, "ended ") + 1
    })
    .await;
    cluster.stop(Calls::default());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c53_hundreds_of_children_answer_soon_after_their_node_was_killed() {
    let many = if is_long_run() { 6_000 } else { 300 };
    // The nodes may be too busy for heartbeats while they start so many children.
    let settings = [
        ("TEST_WORKERS", many),
        ("NOEX_MISS_THRESHOLD", 60),
        ("TEST_CALLS", 5),
    ];
    let mut cluster = Cluster::start(3, many, &settings);
    for node in &cluster.running {
        node.wait_for("all workers run", |line| line == "all workers run");
    }
    let node = Node::start(
        config("t")
            .join_timeout(TIMEOUT)
            .seeds([cluster.running[0].id.to_string()]),
    )
    .await;
    let node = node.unwrap();
    node.cluster().running().await;
    let _inside = node.enter();
    cluster.running[1].kill();
    let killed = Instant::now();
    let calls: Vec<_> = (0..many).map(|worker| noex::spawn(find(worker))).collect();
    for (worker, call) in calls.into_iter().enumerate() {
        let (place, _) = call.await.unwrap();
        if let Err(error) = place {
            assert_eq!(error, CallError::NoConnection { sent: true });
            find(worker).await.0.unwrap();
        }
    }
    check_time("all answer", killed.elapsed(), Duration::from_secs(1));
    node.stop().await;
}
