//! Each of noex's own tasks panics in turn. Those with sockets are in `tests/real/lifecycle`.

use std::convert::Infallible;
use std::time::Duration;

use futures_util::future::join_all;
use noex::job::Job;
use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::{EventKind, Panic, task};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};

const KEYS: u8 = 12;

/// The longest time that `Node::stop` takes.
const STOP_TIME: Duration = Duration::from_secs(20);

#[derive(Serialize, Deserialize)]
struct Tally(u64);

#[noex::server(entity, durable, protocol = "own_tasks.tally")]
impl Tally {
    fn init(_key: u8) -> Self {
        Self(0)
    }

    #[call]
    fn add(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }

    /// It is never started, but gives each host its job queues.
    #[job(timeout = Duration::from_secs(1))]
    async fn audit(_job: Job<Self>) -> Result<(), Infallible> {
        Ok(())
    }
}

struct Room;

#[noex::server(entity, protocol = "own_tasks.room")]
impl Room {
    fn init(_key: u8) -> Self {
        Self
    }
}

struct Bell(bool);

#[noex::server]
impl Bell {
    fn init(cx: &mut Context<Self>) -> Self {
        cx.cast_after(Duration::from_millis(10), BellCast::Ring);
        Self(false)
    }

    #[cast]
    fn ring(&mut self) {
        self.0 = true;
    }

    #[call]
    fn has_rung(&self) -> bool {
        self.0
    }

    #[call]
    async fn hang(&self) {
        std::future::pending::<()>().await;
    }
}

fn bug() -> ExitReason {
    ExitReason::Panic(Panic::new("bug".into(), None))
}

async fn host(net: &TestCluster, name: &str) -> Pid {
    net.open_store(name).await.unwrap();
    net.run_on(name, Tally::host(())).await.unwrap().pid()
}

async fn add_to_all(net: &TestCluster, name: &str) -> Vec<Result<u64, CallError>> {
    let calls = (0..KEYS).map(async |key| Tally::of(key).add().await);
    net.run_on(name, join_all(calls)).await
}

/// Starts two hosts whose keys all have the value 1. Also returns the host of `b`.
async fn start() -> (TestCluster, Pid) {
    let net = cluster(2).await;
    host(&net, "a").await;
    let host = host(&net, "b").await;
    net.settle().await;
    assert_eq!(add_to_all(&net, "a").await, vec![Ok(1); KEYS.into()]);
    let tables = Vec::from_iter(
        net.node("b")
            .local()
            .all_tables()
            .map(|table| table.running()),
    );
    assert!(tables.iter().any(|running| *running > 0), "`b` has keys");
    (net, host)
}

/// Checks that `b` reports the death of `task` and leaves, and that `a` then serves all keys.
async fn check_failover(net: &TestCluster, task: &str) {
    let failed = net.node("b");
    let told = timeout(STOP_TIME, failed.within(shutdown_signal())).await;
    assert!(told.is_ok(), "`{task}` has not failed its node");
    assert_eq!(failed.local().vitals().failure().unwrap().task, task);
    assert!(matches!(failed.failure(), Some(ExitReason::Panic(_))));
    assert_eq!(failed.local().event_count(EventKind::ProgramFailed), 1);

    let began = Instant::now();
    while !net.node("a").local().peers().is_empty() {
        assert!(
            began.elapsed() < STOP_TIME,
            "the node stays without `{task}`"
        );
        sleep(Duration::from_millis(100)).await;
    }
    let left = began.elapsed();
    assert_eq!(
        add_to_all(net, "a").await,
        vec![Ok(2); KEYS.into()],
        "{task}"
    );
    assert_eq!(net.node("a").failure(), None);
    println!(
        "{task}: left after {left:?}, served after {:?}",
        began.elapsed()
    );
}

#[tokio::test(start_paused = true)]
async fn contract_c86_keys_are_served_after_each_vital_task_of_a_running_host_panics() {
    for task in ["store", "scans", "registry", "publishing", "courier"] {
        let (net, _host) = start().await;
        net.node("b").local().vitals().inject_panic(task);
        // A host that comes and goes gives each of these tasks some work.
        net.start("c").await;
        host(&net, "c").await;
        net.settle().await;
        net.kill("c");
        check_failover(&net, task).await;
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c86_keys_are_served_after_each_vital_task_of_a_new_host_panics() {
    for task in ["claims", "store conflicts", "job queues"] {
        let net = cluster(2).await;
        host(&net, "a").await;
        add_to_all(&net, "a").await;
        net.open_store("b").await.unwrap();
        net.node("b").local().vitals().inject_panic(task);
        let _may_fail_with_its_node = net.run_on("b", Tally::host(())).await;
        check_failover(&net, task).await;
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c86_keys_are_served_after_the_task_that_opens_slots_panics() {
    let (net, _host) = start().await;
    net.node("b").local().vitals().inject_panic("slots");
    net.run_on("b", Room::host(())).await.unwrap();
    check_failover(&net, "slots").await;
}

#[tokio::test(start_paused = true)]
async fn contract_c86_keys_are_served_after_each_vital_process_panics() {
    for (task, name) in [
        ("registry", Some("noex.registry")),
        ("spawner", Some("noex.spawner")),
        ("store server", Some("noex.store")),
        ("host", None),
    ] {
        let (net, host) = start().await;
        let node = net.node("b");
        let pid = name.map_or(host, |name| node.local().whereis(name).unwrap());
        node.local().end_process(pid, bug());
        check_failover(&net, task).await;
    }
}

#[tokio::test(start_paused = true)]
async fn timers_and_call_timeouts_continue_after_their_task_panics() {
    for task in ["timers", "call timeouts"] {
        let net = cluster(1).await;
        let node = net.node("a");
        node.local().vitals().inject_panic(task);
        let bell = net.run_on("a", Bell::start(())).await.unwrap();
        sleep(Duration::from_secs(2)).await;
        assert_eq!(net.run_on("a", bell.has_rung()).await, Ok(true));
        let hanging = timeout(STOP_TIME, net.run_on("a", bell.hang())).await;
        assert_eq!(hanging, Ok(Err(CallError::Timeout)));
        assert_eq!(node.local().event_count(EventKind::Panicked), 1);
        assert_eq!(node.failure(), None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_linked_task_that_panics_ends_its_process_but_not_the_node() {
    let node = Node::start_local().await;
    let bell = Bell::start(()).await.unwrap();
    drop(task::spawn_linked(node.local(), bell.pid(), async {
        panic!("bug")
    }));
    let reason = timeout(STOP_TIME, bell.ended()).await;
    assert!(matches!(reason, Ok(ExitReason::Panic(_))));
    assert_eq!(node.failure(), None);
}

#[tokio::test(start_paused = true)]
async fn the_application_of_a_failed_node_returns_an_error() {
    let node = Node::start_local().await;
    let fail = async {
        sleep(Duration::from_secs(1)).await;
        node.local().vitals().fail("store", bug());
    };
    let (outcome, ()) = tokio::join!(run_application(Supervisor::builder()), fail);
    assert!(matches!(outcome, Err(ApplicationError::Failed(reason)) if reason == bug()));
}

#[tokio::test(start_paused = true)]
async fn a_host_that_waits_for_a_silent_store_does_not_delay_a_stop() {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    net.cut_store("a");
    let stop = async {
        sleep(Duration::from_millis(100)).await;
        let began = Instant::now();
        net.node("a").stop().await;
        began.elapsed()
    };
    let (host, time) = tokio::join!(net.run_on("a", Tally::host(())), stop);
    assert!(time < Duration::from_secs(3), "{time:?}");
    assert!(host.is_err());
}
