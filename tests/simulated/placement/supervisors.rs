//! Distributed supervisors on several nodes within one test.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use noex::prelude::*;
use noex::supervisor::Spawner;
use noex::testing::{TestCluster, cluster, cluster_with_seed};
use noex_core::EventKind;
use tokio::time::{Instant, sleep, timeout};

/// A server that knows where it runs.
struct Counter(Instance);

/// One process of a server.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
struct Instance {
    node: String,
    /// A number that each start increments.
    start: u64,
}

static STARTS: AtomicU64 = AtomicU64::new(0);

#[noex::server]
impl Counter {
    fn init(cx: &mut Context<Self>) -> Self {
        cx.trap_exit(true);
        let node = Node::current().expect("a server runs on a node");
        let start = STARTS.fetch_add(1, Ordering::Relaxed);
        Self(Instance {
            node: node.id().name().to_owned(),
            start,
        })
    }

    #[call]
    fn instance(&self) -> Instance {
        self.0.clone()
    }

    #[cast]
    fn finish(&self) -> Flow {
        Flow::Stop(ExitReason::Normal)
    }

    #[cast]
    fn crash(&self) {
        panic!("this server was asked to crash");
    }
}

noex::supervisor::register_server!(Counter);

const CHILDREN: usize = 12;

fn name(child: usize) -> String {
    format!("counter-{child}")
}

/// Starts the supervisor on a node, with all children.
async fn supervise(net: &TestCluster, node: &str) {
    supervise_some(net, node, CHILDREN).await;
}

/// Starts the supervisor on a node, with the first children only.
async fn supervise_some(net: &TestCluster, node: &str, children: usize) {
    let child = |child| {
        ChildSpec::new(name(child), move || {
            Counter::start(()).name(Global(name(child)))
        })
        .restart(Restart::Transient)
    };
    let supervisor = DistributedSupervisor::builder("counters");
    let supervisor = supervisor.min_hosts(3).children((0..children).map(child));
    net.run_on(node, async { supervisor.start().await.unwrap() })
        .await;
}

async fn started(size: usize) -> TestCluster {
    let net = cluster(size).await;
    let nodes = &["a", "b", "c", "d", "e"][..size];
    for node in nodes {
        supervise(&net, node).await;
    }
    for node in nodes {
        for child in 0..CHILDREN {
            let known = async { Global(name(child)).wait_for_holder().await };
            net.run_on(node, known).await.unwrap();
        }
    }
    net
}

/// Calls each child once from `node`, and returns where it runs.
async fn instances(net: &TestCluster, node: &str) -> BTreeMap<usize, Instance> {
    net.run_on(node, async {
        let mut instances = BTreeMap::new();
        for child in 0..CHILDREN {
            let name = name(child);
            let instance = Global(name.as_str()).instance().await;
            instances.insert(
                child,
                instance.unwrap_or_else(|error| panic!("{name}: {error}")),
            );
        }
        instances
    })
    .await
}

/// Returns the number of children on each node.
fn loads(instances: &BTreeMap<usize, Instance>) -> BTreeMap<&str, usize> {
    let mut loads = BTreeMap::new();
    for Instance { node, .. } in instances.values() {
        *loads.entry(node.as_str()).or_default() += 1;
    }
    loads
}

#[tokio::test(start_paused = true)]
async fn the_nodes_share_the_children() {
    let net = started(3).await;
    let instances = instances(&net, "b").await;
    let loads = loads(&instances);
    assert_eq!(loads.len(), 3, "{loads:?}");
    assert!(
        loads.values().all(|load| (2..=6).contains(load)),
        "{loads:?}"
    );
}

/// Counts its starts.
struct Single;

static SINGLE_STARTS: AtomicU64 = AtomicU64::new(0);

#[noex::server]
impl Single {
    fn init() -> Self {
        SINGLE_STARTS.fetch_add(1, Ordering::Relaxed);
        Self
    }
}

#[tokio::test(start_paused = true)]
async fn children_that_have_waited_for_enough_nodes_start_once() {
    let net = cluster(3).await;
    for node in ["a", "b", "c"] {
        let child = |child| ChildSpec::new(name(child), || Single::start(()));
        let supervisor = DistributedSupervisor::builder("singles").min_hosts(3);
        let supervisor = supervisor.children((0..CHILDREN).map(child));
        net.run_on(node, async { supervisor.start().await.unwrap() })
            .await;
        sleep(Duration::from_secs(5)).await;
    }
    assert_eq!(SINGLE_STARTS.load(Ordering::Relaxed), CHILDREN as u64);
}

#[tokio::test(start_paused = true)]
async fn a_lost_node_s_children_start_elsewhere_and_no_others_are_restarted() {
    let net = started(3).await;
    let before = instances(&net, "a").await;
    net.kill("c");
    let began = Instant::now();
    let after = instances(&net, "a").await;
    assert!(
        began.elapsed() < Duration::from_millis(250),
        "{:?}",
        began.elapsed()
    );
    for (child, instance) in &before {
        assert_eq!(
            after[child] == *instance,
            instance.node != "c",
            "child {child} was on {instance:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_rolling_restart_fails_no_call_and_restarts_only_the_children_of_the_node() {
    let net = started(4).await;
    for node in ["b", "c", "d"] {
        let before = instances(&net, "a").await;
        let calls = async {
            for _ in 0..20 {
                instances(&net, "a").await;
                sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::join!(net.stop(node), calls);
        let after = instances(&net, "a").await;
        for (child, instance) in &before {
            assert_eq!(
                after[child] == *instance,
                instance.node != node,
                "child {child} was on {instance:?}"
            );
        }
        net.start(node).await;
        supervise(&net, node).await;
    }
}

#[tokio::test(start_paused = true)]
async fn children_run_elsewhere_when_their_node_has_stopped() {
    let net = started(3).await;
    net.stop("c").await;
    let instances = timeout(Duration::from_millis(100), instances(&net, "a")).await;
    assert!(
        instances
            .unwrap()
            .values()
            .all(|Instance { node, .. }| node != "c")
    );
}

#[tokio::test(start_paused = true)]
async fn a_node_does_not_offer_children_to_a_node_that_can_not_run_them() {
    // The list of children can arrive before the event that its sender has joined.
    for seed in 0..8 {
        let net = cluster_with_seed(2, seed).await;
        supervise_some(&net, "a", 2).await;
        let holder = Global(name(1)).wait_for_holder();
        net.run_on("a", holder).await.unwrap();
        supervise_some(&net, "b", 1).await;
        net.settle().await;
        let began = Instant::now();
        net.stop("a").await;
        let time = began.elapsed();
        assert!(time < Duration::from_secs(2), "{time:?} with seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_split_the_larger_side_keeps_its_children() {
    let net = started(5).await;
    for small in ["a", "b"] {
        for large in ["c", "d", "e"] {
            net.cut(small, large);
        }
    }
    sleep(Duration::from_secs(20)).await;
    let small = instances(&net, "a").await;
    let large = instances(&net, "c").await;
    assert!(
        small
            .values()
            .all(|Instance { node, .. }| ["a", "b"].contains(&node.as_str()))
    );
    net.heal();
    sleep(Duration::from_secs(3)).await;
    assert_eq!(instances(&net, "a").await, large);
}

#[tokio::test(start_paused = true)]
async fn a_frozen_node_loses_its_children_to_the_others() {
    let net = started(3).await;
    net.freeze("c", Duration::from_secs(15));
    sleep(Duration::from_secs(10)).await;
    let during = instances(&net, "a").await;
    assert!(during.values().all(|Instance { node, .. }| node != "c"));
    sleep(Duration::from_secs(10)).await;
    assert_eq!(instances(&net, "a").await, during);
}

#[tokio::test(start_paused = true)]
async fn children_that_were_replaced_during_a_freeze_answer_no_further_call() {
    let net = started(3).await;
    let (child, _) = child_on(&net, "c").await;
    net.freeze("c", Duration::from_secs(15));
    sleep(Duration::from_secs(14)).await;
    // The call waits in the mailbox of the old copy when the node runs again, and is passed on.
    let _inside = net.node("c").enter();
    let answer = Global(name(child)).instance().await;
    assert_ne!(answer.unwrap().node, "c");
}

#[tokio::test(start_paused = true)]
async fn children_continue_after_a_freeze_that_other_nodes_have_not_noticed() {
    let net = started(3).await;
    let before = instances(&net, "a").await;
    net.freeze("c", Duration::from_secs(2));
    assert_eq!(instances(&net, "a").await, before);
}

/// Returns a child that runs on `node`.
async fn child_on(net: &TestCluster, node: &str) -> (usize, Instance) {
    let mut instances = instances(net, node).await.into_iter();
    instances
        .find(|(_, instance)| instance.node == node)
        .unwrap()
}

#[tokio::test(start_paused = true)]
async fn calls_to_a_finished_child_fail_at_once_and_no_other_node_starts_it() {
    let net = started(4).await;
    let (child, _) = child_on(&net, "d").await;
    let child = Global(format!("counters/{}", name(child)));
    net.run_on("d", async { child.finish() }).await.unwrap();
    let is_finished = async || {
        sleep(Duration::from_secs(2)).await;
        let answer = net.run_on("a", child.instance()).await;
        assert_eq!(answer, Err(CallError::NoProcess));
    };
    is_finished().await;
    net.stop("d").await;
    is_finished().await;
    for node in ["c", "b"] {
        net.kill(node);
        is_finished().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_without_children_that_loses_all_others_starts_the_children() {
    let net = started(3).await;
    net.freeze("c", Duration::from_secs(8));
    sleep(Duration::from_secs(12)).await;
    let during = instances(&net, "a").await;
    assert!(during.values().all(|Instance { node, .. }| node != "c"));
    // `c` loses both other nodes at the same moment.
    net.cut("a", "c");
    net.cut("b", "c");
    sleep(Duration::from_secs(6)).await;
    let after = instances(&net, "c").await;
    assert!(after.values().all(|Instance { node, .. }| node == "c"));
}

#[tokio::test(start_paused = true)]
async fn a_child_that_crashes_is_restarted_on_its_node_and_calls_wait() {
    let net = started(3).await;
    let before = instances(&net, "a").await;
    net.run_on("a", async { Global("counter-3").crash() })
        .await
        .unwrap();
    sleep(Duration::from_millis(1)).await;
    let after = timeout(Duration::from_secs(1), instances(&net, "b"))
        .await
        .unwrap();
    for (child, instance) in &before {
        assert_eq!(after[child].node, instance.node);
        assert_eq!(after[child] == *instance, *child != 3);
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_can_be_started_on_any_node() {
    let net = cluster(2).await;
    let start = async |on: &NodeId| {
        let start = Spawner::start_server::<Counter>(on, ());
        net.run_on("a", start).await
    };
    for name in ["a", "b"] {
        let counter = start(net.node(name).id()).await.unwrap();
        let Instance { node, .. } = net.run_on("a", counter.instance()).await.unwrap();
        assert_eq!(node, name);
    }
    let gone = net.node("b").id().clone();
    net.stop("b").await;
    net.settle().await;
    let refused = StartError::Node(CallError::NoConnection { sent: false });
    assert_eq!(start(&gone).await, Err(refused));
}

/// Takes a tenth of a second for each cast.
struct Slow(u64);

#[noex::server]
impl Slow {
    fn init(cx: &mut Context<Self>) -> Self {
        cx.trap_exit(true);
        Self(0)
    }

    #[cast]
    async fn work(&mut self) {
        sleep(Duration::from_millis(100)).await;
        self.0 += 1;
    }

    #[call]
    fn done(&self) -> u64 {
        self.0
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_mailbox_slows_down_its_senders_on_other_nodes_and_loses_nothing() {
    let net = cluster(2).await;
    let start = async {
        let start = Slow::start(()).name(Global("slow"));
        start.mailbox_capacity(10.try_into().unwrap()).await
    };
    net.run_on("a", start).await.unwrap();
    net.settle().await;
    let send = async {
        // The first message tells this node the capacity.
        assert_eq!(Global("slow").done().await, Ok(0));
        let slow = Slow::at(Global("slow"));
        let began = Instant::now();
        for _ in 0..100 {
            Slow::cast_wait(Global("slow"), SlowCast::Work)
                .await
                .unwrap();
        }
        assert!(began.elapsed() > Duration::from_secs(8));
        assert!(matches!(slow.work(), Err(noex::CastError::Full(_))));
        assert_eq!(slow.done().await, Ok(100));
    };
    net.run_on("b", send).await;
}

#[tokio::test(start_paused = true)]
async fn a_child_that_is_killed_because_of_its_backlog_is_reported() {
    let node = Node::start_local().await;
    let child = ChildSpec::new("slow", || Slow::start(()).name(Global("slow")))
        .shutdown(Shutdown::After(Duration::from_secs(5)));
    let supervisor = Supervisor::builder().child(child).start().await.unwrap();
    for _ in 0..100 {
        Global("slow").work().unwrap();
    }
    assert_eq!(node.local().event_count(EventKind::ChildFailed), 0);
    supervisor.stop().await.unwrap();
    assert_eq!(node.local().event_count(EventKind::ChildFailed), 1);
}

#[tokio::test(start_paused = true)]
async fn a_task_has_the_name_of_its_child_and_moves_when_its_node_stops() {
    let net = cluster(2).await;
    for node in ["a", "b"] {
        let task = ChildSpec::task("poller", std::future::pending::<()>);
        let supervisor = DistributedSupervisor::builder("jobs").child(task);
        net.run_on(node, supervisor.start()).await.unwrap();
        sleep(Duration::from_secs(5)).await;
    }
    let holder = || net.node("b").registry().whereis("jobs/poller").unwrap();
    assert!(net.node("a").local().is_alive(holder()));
    net.stop("a").await;
    net.settle().await;
    assert!(net.node("b").local().is_alive(holder()));
}
