//! Nothing is lost and nothing runs twice while real processes stop. `tests/simulated/handover` has these and
//! more cases on the test cluster, and `noex-store` those with durable entities.

use std::time::{Duration, Instant};

use noex::prelude::*;
use noex_testkit::{TIMEOUT, eventually};
use rustix::process::Signal;
use test_servers::counter::{Counter, CounterClient};
use test_servers::worker::find;
use tokio::time::sleep;

use crate::nodes::plan::{NodeProcess, Plan, config};

/// No node may be considered down in these tests because the machine is busy.
const INTERVAL: Duration = Duration::from_secs(5);

/// A program ends at most 25 s after SIGTERM.
const EXIT_TIMEOUT: Duration = Duration::from_secs(26);

const CHILDREN: usize = 6_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long: a backlog of 12 s"]
async fn contract_c67_a_movable_entity_keeps_its_state_and_its_backlog_after_sigterm() {
    let node = own_node().await;
    let first = start(&node, "a", &["counters"]);
    let counter = Counter::of(0);
    counter.add(1_000, Duration::ZERO).unwrap();
    assert_eq!(count().await, Ok(1_000));
    let _second = start(&node, "b", &["counters"]);
    for _ in 0..240 {
        counter.add(1, Duration::from_millis(50)).unwrap();
    }
    terminate(first);
    assert_eq!(count().await, Ok(1_240));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long: restarts a node"]
async fn contract_c67_no_cast_is_lost_while_the_program_of_the_only_host_restarts() {
    let node = own_node().await;
    let first = start(&node, "a", &["counters"]);
    assert_eq!(count().await, Ok(0));
    let seed = node.clone();
    let restart = tokio::task::spawn_blocking(move || {
        terminate(first);
        start(&seed, "a", &["counters"])
    });
    let mut sent = 0;
    while sent < 620 || !restart.is_finished() {
        Counter::of(0).add(1, Duration::ZERO).unwrap();
        sent += 1;
        sleep(Duration::from_millis(1)).await;
    }
    let _second = restart.await.unwrap();
    assert_eq!(count().await, Ok(sent));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long: waits for a new cluster"]
async fn contract_c67_casts_from_another_program_survive_the_panic_before_them() {
    let node = own_node().await;
    let _host = start(&node, "a", &["counters"]);
    assert_eq!(count().await, Ok(0));
    let counter = Counter::of(0);
    // The other casts arrive while this handler runs.
    counter.add(1, Duration::from_millis(300)).unwrap();
    counter.fail().unwrap();
    (0..100).for_each(|_| counter.add(1, Duration::ZERO).unwrap());
    assert_eq!(count().await, Ok(100));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long: waits for a new cluster"]
async fn main_still_reaches_entities_if_all_hosts_get_the_signal_together() {
    let node = own_node().await;
    let mut hosts = ["a", "b"].map(|name| start(&node, name, &["counters", "calls"]));
    assert_eq!(count().await, Ok(0));
    hosts.iter().for_each(|it| it.signal(Signal::TERM));
    for host in &mut hosts {
        assert!(host.ended(EXIT_TIMEOUT), "the exit code is not 0");
        assert!(host.all_lines().iter().any(|it| it == "answered"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long: thousands of children"]
async fn contract_c67_slow_nodes_start_the_children_of_a_killed_node_once() {
    let node = own_node().await;
    let [mut killed, slow, fast] = ["a", "b", "c"].map(|name| start(&node, name, &["children"]));
    wait_for_starts(&[&killed, &slow, &fast]).await;
    // This node gets a tenth of the time, as on busy processors. Real load would slow other tests.
    slow.signal(Signal::STOP);
    killed.kill();
    for _ in 0..4 {
        sleep(Duration::from_millis(900)).await;
        slow.signal(Signal::CONT);
        sleep(Duration::from_millis(100)).await;
        slow.signal(Signal::STOP);
    }
    slow.signal(Signal::CONT);
    wait_for_starts(&[&slow, &fast]).await;
    let has_holder = |key| node.registry().whereis(&format!("workers/{key}")).is_some();
    eventually("each child runs", async || (0..CHILDREN).all(has_holder)).await;
    assert_eq!(lines(&[&slow, &fast], "started"), CHILDREN);
    assert_eq!(lines(&[&slow, &fast], "ended"), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long: stops one node after the other"]
async fn contract_c67_one_of_five_standby_programs_replaces_a_singleton() {
    let node = own_node().await;
    let mut running = vec![start(&node, "a", &["singleton"])];
    running.extend(["b", "c", "d", "e", "f"].map(|name| start(&node, name, &["singleton"])));
    for _ in 0..3 {
        let holder = running.iter().position(|it| lines(&[it], "started") > 0);
        let holder = running.remove(holder.unwrap());
        terminate(holder);
        let standbys = Vec::from_iter(&running);
        eventually("a standby has started the child", async || {
            find(0).await.0.is_ok() && lines(&standbys, "started") > 0
        })
        .await;
        // A second copy would start within this time.
        sleep(Duration::from_secs(1)).await;
        assert_eq!(lines(&standbys, "started"), 1);
        assert_eq!(lines(&standbys, "ended"), 0);
    }
}

/// Starts the node of the test, which only calls.
async fn own_node() -> Node {
    let config = config("t").heartbeat_interval(INTERVAL);
    Node::start(config).await.unwrap()
}

/// Starts `tests/programs/handover.rs`, and waits until it has started its servers.
fn start(seed: &Node, name: &str, part: &'static [&'static str]) -> NodeProcess {
    let plan = Plan::new(name).program("handover").arguments(part);
    let plan = plan.variable("TEST_CHILDREN", &CHILDREN).interval(INTERVAL);
    let plan = plan.variable("NOEX_JOIN_TIMEOUT", "20s");
    let program = plan.seed(seed.id()).start();
    program.wait_for("running", |line| line == "running");
    program
}

fn terminate(mut program: NodeProcess) {
    program.signal(Signal::TERM);
    assert!(program.ended(EXIT_TIMEOUT), "the exit code is not 0");
}

async fn count() -> Result<u64, CallError> {
    Counter::of(0).count().timeout(TIMEOUT).await
}

/// Returns how many lines of the programs begin with `word`.
fn lines(programs: &[&NodeProcess], word: &str) -> usize {
    let lines = programs.iter().flat_map(|it| it.lines_so_far());
    lines.filter(|line| line.starts_with(word)).count()
}

/// Waits until the programs have started all children, and then no further one for a second.
async fn wait_for_starts(programs: &[&NodeProcess]) {
    let began = Instant::now();
    let mut last = 0;
    loop {
        sleep(Duration::from_secs(1)).await;
        let starts = lines(programs, "started");
        if starts >= CHILDREN && starts == last {
            return;
        }
        assert!(began.elapsed() < TIMEOUT * 3, "{starts} have started");
        last = starts;
    }
}
