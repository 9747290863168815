//! Movable servers whose children have global names, and take time to stop.

use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::testing::{TestCluster, cluster, cluster_with_seed};
use serde::{Deserialize, Serialize};
use test_servers::log::Log;
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);
const SLOW: Duration = Duration::from_millis(50);

/// How the slow child is related to the movable server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Tie {
    Owned,
    Linked,
    Grandchild,
    /// Owned, and calls the entity in `terminate`.
    OwnedCaller,
    LinkedCaller,
    /// Linked, and its parent continues without it if its name is taken.
    Optional,
    OptionalOwned,
    /// Like `Optional`, with an owned sibling that the parent needs.
    Sibling,
    /// Owned, and in a group, but without a global name.
    Unnamed,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Family {
    key: u32,
    tie: Tie,
    stop_time: Duration,
}

struct Child(Family);

#[noex::server]
impl Child {
    fn init(family: Family, cx: &mut Context<Self>) -> Self {
        cx.trap_exit(true);
        Self(family)
    }

    #[call]
    async fn ask_parent(&self, delay: Duration) -> Option<u32> {
        sleep(delay).await;
        Parent::of(self.0.key).count().await.ok()
    }

    #[terminate]
    async fn finish(&self) {
        sleep(self.0.stop_time).await;
        if matches!(self.0.tie, Tie::OwnedCaller | Tie::LinkedCaller) {
            let count = Parent::of(self.0.key).count().await;
            let answer = format!("{count:?}");
            Answers::at(Global("answers")).add(answer).await.unwrap();
        }
    }
}

/// Collects the results of the children's calls.
struct Answers(Vec<String>);

#[noex::server]
impl Answers {
    fn init() -> Self {
        Self(Vec::new())
    }

    #[call]
    fn add(&mut self, answer: String) {
        self.0.push(answer);
    }

    #[call]
    fn all(&self) -> Vec<String> {
        self.0.clone()
    }
}

/// An entity that is not movable.
struct Settler;

#[noex::server(entity)]
impl Settler {
    fn init(_key: u32) -> Self {
        Self
    }

    #[call]
    async fn adopt(&self, family: Family, cx: &mut Context<Self>) {
        start_child(family, cx.pid()).await.unwrap();
    }

    #[call]
    fn node(&self, cx: &mut Context<Self>) -> String {
        cx.node().id().name().to_owned()
    }
}

struct Middle;

#[noex::server]
impl Middle {
    async fn init(family: Family, cx: &mut Context<Self>) -> Result<Self, StartError> {
        let family = Family {
            tie: Tie::Owned,
            ..family
        };
        start_child(family, cx.pid()).await?;
        Ok(Self)
    }
}

async fn start_child(family: Family, parent: Pid) -> Result<(), StartError> {
    let name = Global(format!("child-{}", family.key));
    let start = Child::start(family);
    match family.tie {
        Tie::Owned | Tie::OwnedCaller | Tie::OptionalOwned | Tie::Grandchild => {
            start.name(name).owned_by(parent).await?
        }
        Tie::Linked | Tie::LinkedCaller | Tie::Optional | Tie::Sibling => {
            start.name(name).link_with(parent).await?
        }
        Tie::Unnamed => start.name(Group("children")).owned_by(parent).await?,
    };
    Ok(())
}

/// Its state is lost if it fails, which it does if the name of its child is taken.
#[derive(Serialize, Deserialize)]
struct Parent {
    family: Option<Family>,
    count: u32,
}

#[noex::server(entity, movable)]
impl Parent {
    fn init(_key: u32) -> Self {
        Self {
            family: None,
            count: 0,
        }
    }

    #[continue_]
    async fn start_family(&self, cx: &mut Context<Self>) -> anyhow::Result<()> {
        match self.family {
            Some(family) if family.tie == Tie::Grandchild => {
                Middle::start(family).owned_by(cx.pid()).await?;
            }
            Some(family) if family.tie == Tie::Sibling => {
                let _may_be_taken = start_child(family, cx.pid()).await;
                let sibling = Family {
                    key: family.key + 1,
                    tie: Tie::Owned,
                    ..family
                };
                start_child(sibling, cx.pid()).await?;
            }
            Some(family)
                if matches!(
                    family.tie,
                    Tie::Optional | Tie::OptionalOwned | Tie::LinkedCaller
                ) =>
            {
                let _may_be_taken = start_child(family, cx.pid()).await;
            }
            Some(family) => start_child(family, cx.pid()).await?,
            None => {}
        }
        Ok(())
    }

    #[call]
    async fn adopt(&mut self, family: Family, cx: &mut Context<Self>) {
        self.family = Some(family);
        self.count = 1;
        self.start_family(cx).await.unwrap();
    }

    #[cast]
    async fn adopt_after(&mut self, time: Duration, family: Family, cx: &mut Context<Self>) {
        sleep(time).await;
        self.adopt(family, cx).await;
    }

    #[cast]
    async fn work(&mut self, time: Duration) {
        sleep(time).await;
        self.count += 1;
    }

    #[call]
    fn count(&self) -> u32 {
        self.count
    }

    #[call]
    fn node(&self, cx: &mut Context<Self>) -> String {
        cx.node().id().name().to_owned()
    }
}

/// Starts three nodes, and entities with children on `a`, which is the only host.
async fn families(count: u32, tie: Tie, stop_time: Duration) -> TestCluster {
    let net = cluster(3).await;
    start_families(&net, count, tie, stop_time).await;
    net
}

async fn start_families(net: &TestCluster, count: u32, tie: Tie, stop_time: Duration) {
    net.run_on("a", Parent::host(())).await.unwrap();
    let adopt = async |key| {
        let family = Family {
            key,
            tie,
            stop_time,
        };
        Parent::of(key).adopt(family).await.unwrap();
    };
    net.run_on("c", join_all((0..count).map(adopt))).await;
    net.settle().await;
}

/// Starts a cluster in which changes of names take several hops.
async fn sparse_cluster() -> TestCluster {
    let net = cluster_with_seed(0, 0).await;
    net.set_observers(1);
    for name in 'a'..='l' {
        net.start(&name.to_string()).await;
    }
    net
}

async fn kept_states(net: &TestCluster, count: u32) -> u32 {
    let ask = async |key| Parent::of(key).count().await.unwrap_or(0);
    let counts = net.run_on("c", join_all((0..count).map(ask))).await;
    counts.into_iter().sum()
}

/// Stops `a`, and returns how long it takes until all entities answer on `b`.
async fn time_of_handover(net: &TestCluster, count: u32) -> Duration {
    net.run_on("b", Parent::host(())).await.unwrap();
    let began = Instant::now();
    let arrive = async |key| {
        while Parent::of(key).node().await.as_deref() != Ok("b") {
            sleep(SLOW).await;
        }
    };
    let arrivals = async {
        net.run_on("c", join_all((0..count).map(arrive))).await;
        began.elapsed()
    };
    tokio::join!(arrivals, net.stop("a")).0
}

#[tokio::test(start_paused = true)]
async fn contract_c98_a_handover_waits_for_children_with_global_names() {
    for tie in [Tie::Owned, Tie::Linked, Tie::Grandchild] {
        let net = families(50, tie, SLOW).await;
        assert!(time_of_handover(&net, 50).await < SECOND, "{tie:?}");
        assert_eq!(kept_states(&net, 50).await, 50, "{tie:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_linked_child_that_calls_its_moving_parent_gets_the_answer_of_the_next_node() {
    let (answers, _) = calls_of_children(Tie::LinkedCaller).await;
    assert_eq!(answers, ["Ok(1)"; 10]);
}

#[tokio::test(start_paused = true)]
async fn the_call_of_a_linked_child_does_not_end_the_wait_for_its_owned_sibling() {
    let net = families(1, Tie::Sibling, 2 * SECOND).await;
    let child = Child::at(Global("child-0"));
    let ask = net.run_on("c", child.ask_parent(SECOND));
    let (answer, time) = tokio::join!(ask, time_of_handover(&net, 1));
    assert_eq!(answer, Ok(Some(1)));
    assert!((2 * SECOND..3 * SECOND).contains(&time), "{time:?}");
}

#[tokio::test(start_paused = true)]
async fn an_owned_child_that_calls_its_moving_parent_does_not_hold_up_the_handover() {
    let (answers, kept) = calls_of_children(Tie::OwnedCaller).await;
    assert_eq!(answers, ["Err(Deadlock)"; 10]);
    assert_eq!(kept, 10);
}

/// Moves entities whose children call them. Returns the answers, and the number of kept states.
async fn calls_of_children(tie: Tie) -> (Vec<String>, u32) {
    let (log, _guard) = Log::start();
    let net = families(10, tie, 10 * SLOW).await;
    let start = Answers::start(()).name(Global("answers"));
    let answers = net.run_on("c", start).await.unwrap();
    assert!(time_of_handover(&net, 10).await < 2 * SECOND);
    assert!(log.lines("child with a global name").is_empty());
    let answers = net.run_on("c", answers.all()).await.unwrap();
    (answers, kept_states(&net, 10).await)
}

#[tokio::test(start_paused = true)]
async fn the_wait_ends_in_time_for_the_last_moves_of_a_node_that_stops() {
    for tie in [Tie::Optional, Tie::OptionalOwned] {
        let net = families(0, tie, Duration::ZERO).await;
        let family = Family {
            key: 0,
            tie,
            stop_time: 3_600 * SECOND,
        };
        // By second 14, the node has released the names of the children that started earlier.
        let work = async {
            Parent::of(0).adopt_after(14 * SECOND, family).unwrap();
            Parent::of(0).work(Duration::ZERO).unwrap();
        };
        net.run_on("c", work).await;
        sleep(SLOW).await;
        net.run_on("b", Parent::host(())).await.unwrap();
        net.stop("a").await;
        assert_eq!(kept_states(&net, 1).await, 2, "{tie:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_wait_of_a_distributed_child_ends_in_time_for_the_last_moves() {
    let (log, _guard) = Log::start();
    let host = || {
        let child = ChildSpec::new("parent", || Parent::start(0).name(Global("parent")));
        let supervisor = DistributedSupervisor::builder("parents");
        supervisor.children([child]).start()
    };
    let net = cluster(3).await;
    net.run_on("a", host()).await.unwrap();
    net.settle().await;
    let family = Family {
        key: 0,
        tie: Tie::Optional,
        stop_time: 3_600 * SECOND,
    };
    let parent = Parent::at(Global("parent"));
    net.run_on("c", parent.adopt(family)).await.unwrap();
    net.run_on("b", host()).await.unwrap();
    net.settle().await;
    assert_eq!(net.run_on("c", parent.node()).await.unwrap(), "a");

    let work = async { parent.work(9 * SECOND).unwrap() };
    net.run_on("c", work).await;
    sleep(SLOW).await;
    net.stop("a").await;
    assert_eq!(net.run_on("c", parent.count()).await, Ok(2));
    assert!(log.lines("handover not finished in time").is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_entity_that_is_not_movable_does_not_wait() {
    let net = cluster(3).await;
    net.run_on("a", Settler::host(())).await.unwrap();
    let family = Family {
        key: 0,
        tie: Tie::Linked,
        stop_time: 2 * SECOND,
    };
    net.run_on("c", Settler::of(0).adopt(family)).await.unwrap();
    net.run_on("b", Settler::host(())).await.unwrap();

    let began = Instant::now();
    let arrive = async {
        while Settler::of(0).node().await.as_deref() != Ok("b") {
            sleep(SLOW).await;
        }
        began.elapsed()
    };
    let (time, _) = tokio::join!(net.run_on("c", arrive), net.stop("a"));
    assert!(time < SECOND, "{time:?}");
}

#[tokio::test(start_paused = true)]
async fn contract_c98_rebalancing_waits_for_children_with_global_names() {
    for tie in [Tie::Owned, Tie::Linked] {
        let net = families(50, tie, SECOND).await;
        net.set_delay(Duration::ZERO..=SLOW);
        net.run_on("b", Parent::host(())).await.unwrap();
        sleep(60 * SECOND).await;
        assert_eq!(kept_states(&net, 50).await, 50, "{tie:?}");

        let node = async |key| Parent::of(key).node().await.unwrap();
        let nodes = net.run_on("c", join_all((0..50).map(node))).await;
        assert!(nodes.iter().filter(|node| *node == "b").count() > 10);
    }
}

#[tokio::test(start_paused = true)]
async fn the_next_node_knows_that_the_names_are_free_although_it_is_no_neighbour() {
    let net = sparse_cluster().await;
    start_families(&net, 20, Tie::Owned, SECOND).await;
    net.set_delay(SLOW..=SLOW);
    for host in ["d", "g", "j"] {
        net.run_on(host, Parent::host(())).await.unwrap();
    }
    sleep(30 * SECOND).await;
    assert_eq!(kept_states(&net, 20).await, 20);
}

#[tokio::test(start_paused = true)]
async fn the_waits_of_many_entities_do_not_add_up() {
    let net = families(200, Tie::Owned, 2 * SECOND).await;
    assert!(time_of_handover(&net, 200).await < 3 * SECOND);
    assert_eq!(kept_states(&net, 200).await, 200);
}

#[tokio::test(start_paused = true)]
async fn a_handover_does_not_wait_for_children_without_global_names() {
    let net = families(10, Tie::Unnamed, 2 * SECOND).await;
    assert!(time_of_handover(&net, 10).await < SECOND);
    assert_eq!(kept_states(&net, 10).await, 10);
}

#[tokio::test(start_paused = true)]
async fn contract_c98_a_handover_waits_three_seconds_for_a_child_that_hangs() {
    let (log, _guard) = Log::start();
    let net = families(10, Tie::Owned, 3_600 * SECOND).await;
    let time = time_of_handover(&net, 10).await;
    assert!((3 * SECOND..4 * SECOND).contains(&time), "{time:?}");
    let lines = log.lines("child with a global name has not stopped in time");
    assert!(
        matches!(lines.len(), 1 | 2),
        "repeats are merged: {lines:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_state_that_goes_to_a_caretaker_is_kept_too() {
    let net = families(10, Tie::Owned, SECOND).await;
    net.stop("a").await;
    net.run_on("b", Parent::host(())).await.unwrap();
    assert_eq!(kept_states(&net, 10).await, 10);
}

#[tokio::test(start_paused = true)]
async fn contract_c98_a_movable_distributed_child_waits_for_children_with_global_names() {
    let name = |key: u32| Global(format!("parent-{key}"));
    let host = || {
        let child = move |key: u32| {
            ChildSpec::new(key.to_string(), move || Parent::start(key).name(name(key)))
        };
        let supervisor = DistributedSupervisor::builder("parents");
        supervisor.children((0..10).map(child)).start()
    };
    for tie in [Tie::Owned, Tie::Linked, Tie::Grandchild] {
        let net = if tie == Tie::Owned {
            sparse_cluster().await
        } else {
            cluster(4).await
        };
        net.run_on("a", host()).await.unwrap();
        net.settle().await;
        for key in 0..10 {
            let family = Family {
                key,
                tie,
                stop_time: SECOND,
            };
            let parent = Parent::at(name(key));
            net.run_on("c", parent.adopt(family)).await.unwrap();
        }

        net.set_delay(SLOW..=SLOW);
        // Some of them move for the balance, and the others because their node stops.
        net.run_on("d", host()).await.unwrap();
        sleep(30 * SECOND).await;
        net.stop("a").await;
        net.settle().await;
        for key in 0..10 {
            let parent = Parent::at(name(key));
            assert_eq!(net.run_on("c", parent.count()).await, Ok(1), "{tie:?}");
        }
    }
}
