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

    #[terminate]
    async fn finish(&self) {
        sleep(self.0.stop_time).await;
        if matches!(self.0.tie, Tie::OwnedCaller | Tie::LinkedCaller) {
            Parent::of(self.0.key).count().await.unwrap_err();
        }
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
        Tie::Owned | Tie::OwnedCaller | Tie::Grandchild => {
            start.name(name).owned_by(parent).await?
        }
        Tie::Linked | Tie::LinkedCaller => start.name(name).link_with(parent).await?,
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
async fn a_child_that_calls_its_moving_parent_does_not_hold_up_the_handover() {
    for tie in [Tie::OwnedCaller, Tie::LinkedCaller] {
        let net = families(10, tie, 10 * SLOW).await;
        assert!(time_of_handover(&net, 10).await < 2 * SECOND, "{tie:?}");
        assert_eq!(kept_states(&net, 10).await, 10, "{tie:?}");
    }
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
