//! Durable servers on several nodes that share a store.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use noex_testkit::quick_or_thorough;
use test_servers::lists::{events, for_keys, millis, running, secs};
use tokio::time::{Instant, sleep};

use crate::one_node::{Purse, PurseClient, host};

const KEYS: u64 = 30;

/// The next version of [`Purse`].
#[derive(Default, Serialize, Deserialize)]
struct Wallet {
    coins: u64,
    #[serde(default)]
    payments: u64,
}

#[noex::server(entity, durable, protocol = "purse", format = 1)]
impl Wallet {
    fn init(_key: u64) -> Self {
        Self::default()
    }

    #[call]
    fn add(&mut self, coins: u64) -> u64 {
        self.payments += 1;
        self.coins += coins;
        self.coins
    }
}

/// Has a field that the states of [`Purse`] lack.
#[derive(Serialize, Deserialize)]
struct Incompatible {
    owner: u8,
}

#[noex::server(durable, protocol = "purse")]
impl Incompatible {
    const fn init() -> Self {
        Self { owner: 0 }
    }
}

/// Starts three hosts, and the node "d", which only calls. Each purse has one coin.
async fn purses() -> TestCluster {
    let net = cluster(4).await;
    for node in ["a", "b", "c"] {
        host(&net, node).await;
    }
    add_to_all(&net, 1).await;
    net
}

async fn add_to_all(net: &TestCluster, sum: u64) {
    let sums = for_keys(net, "d", KEYS, async |key| Purse::of(key).add(1).await);
    assert_eq!(sums.await, [sum; KEYS as usize]);
}

async fn places(net: &TestCluster) -> Vec<(String, u64)> {
    for_keys(net, "d", KEYS, async |key| Purse::of(key).place().await).await
}

/// Calls the purses, or a quarter of them in a quick run, during `fault` and for 15 s in all. Returns
/// the longest time without an answer from a purse, and the number of failed calls.
async fn under_load(net: &TestCluster, fault: impl Future) -> (Duration, u64) {
    let end = Instant::now() + secs(15);
    let load = async |key| {
        let mut last = Instant::now();
        let mut longest = secs(0);
        let mut answered = 1;
        let mut failed = 0;
        while Instant::now() < end {
            if let Ok(coins) = Purse::of(key).add(1).await {
                answered += 1;
                assert!((answered..=answered + failed).contains(&coins));
                (longest, last) = (longest.max(last.elapsed()), Instant::now());
            } else {
                failed += 1;
            }
            sleep(millis(30)).await;
        }
        (longest.max(last.elapsed()), failed)
    };
    let keys = (0..KEYS).step_by(quick_or_thorough(4, 1));
    let (results, _) = tokio::join!(net.run_on("d", join_all(keys.map(load))), fault);
    let longest = results.iter().map(|it| it.0).max().unwrap();
    println!("measured: {longest:?} without an answer");
    (longest, results.iter().map(|it| it.1).sum())
}

#[tokio::test(start_paused = true)]
async fn contract_c65_a_rolling_restart_fails_no_call() {
    let net = purses().await;
    let restarts = async {
        for node in ["a", "b", "c"] {
            net.restart(node).await;
            host(&net, node).await;
        }
    };
    let (longest, failed) = under_load(&net, restarts).await;
    assert!(longest <= millis(100) && failed == 0, "{failed}");
}

#[tokio::test(start_paused = true)]
async fn contract_c65_the_states_of_a_killed_node_are_loaded_by_others_with_a_higher_epoch() {
    let net = purses().await;
    let before = places(&net).await;
    assert!(under_load(&net, async { net.kill("a") }).await.0 <= secs(4));
    for (before, after) in before.into_iter().zip(places(&net).await) {
        assert!(if before.0 == "a" {
            after.1 > before.1
        } else {
            after == before
        });
    }
}

#[tokio::test(start_paused = true)]
async fn servers_pause_while_the_store_is_away_and_do_not_restart() {
    let net = purses().await;
    let before = places(&net).await;
    let outage = async {
        ["a", "b", "c"]
            .into_iter()
            .for_each(|node| net.cut_store(node));
        sleep(secs(10)).await;
        net.heal();
    };
    assert!(under_load(&net, outage).await.0 <= secs(11));
    assert_eq!(places(&net).await, before);
    assert_eq!(events(&net, "a", EventKind::StoreUnavailable), 1);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_cut_off_from_the_store_leaves_its_entities_to_others_until_it_is_back() {
    let net = purses().await;
    assert!(under_load(&net, async { net.cut_store("a") }).await.0 <= secs(5));
    assert_eq!(running(&net, "a"), 0);
    net.heal();
    sleep(secs(60)).await;
    assert!(places(&net).await.iter().any(|(node, _)| node == "a"));
}

#[tokio::test(start_paused = true)]
async fn the_next_write_repairs_what_a_lagging_replica_has_lost() {
    let net = purses().await;
    sleep(secs(2)).await;
    add_to_all(&net, 2).await;
    net.fail_over_store(secs(1));
    add_to_all(&net, 3).await;
    net.stop("a").await;
    add_to_all(&net, 4).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: several moves of all slots"]
async fn a_new_program_loads_old_states_and_an_old_one_leaves_new_states_alone() {
    let net = purses().await;
    net.stop("a").await;
    net.stop("b").await;
    let start_new = async |node| {
        net.start(node).await;
        let store = net.open_store(node).await.unwrap();
        net.run_on(node, Wallet::host(())).await.unwrap();
        store
    };
    start_new("a").await;
    start_new("b").await;
    let store = start_new("e").await;
    net.restart("c").await;
    add_to_all(&net, 2).await;
    host(&net, "c").await;
    net.stop("a").await;
    add_to_all(&net, 3).await;
    net.kill("b");
    sleep(secs(5)).await;
    add_to_all(&net, 4).await;
    assert_eq!(events(&net, "c", EventKind::EntityFailed), 0);
    for key in 0..KEYS {
        assert_eq!(
            store.read::<Wallet>(key).await.unwrap().unwrap().payments,
            3
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_state_that_can_not_be_decoded_is_not_overwritten() {
    let net = cluster(1).await;
    let store = net.open_store("a").await.unwrap();
    let purse = Purse::start(0).name("p").await.unwrap();
    PurseClient::add(&purse, 5).await.unwrap();
    purse.stop().await.unwrap();
    let error = Incompatible::start(()).name("p").await.unwrap_err();
    assert!(
        error.to_string().contains("missing field `owner`"),
        "{error}"
    );
    assert_eq!(store.read::<Purse>("p").await.unwrap().unwrap().coins, 5);
}

#[tokio::test(start_paused = true)]
async fn contract_c53_with_a_store_a_child_never_runs_on_both_sides_of_a_partition() {
    let net = cluster(2).await;
    let ticks = Arc::new(Mutex::new(Vec::new()));
    for node in ["a", "b"] {
        let ticks = Arc::clone(&ticks);
        let child = ChildSpec::task("clock", move || tick(node, Arc::clone(&ticks)));
        let tree = ChildSpec::supervisor("tree", move || {
            Supervisor::builder().child(child.clone()).start()
        });
        let supervisor = DistributedSupervisor::builder("s").child(tree);
        net.open_store(node).await.unwrap();
        net.run_on(node, supervisor.start()).await.unwrap();
        sleep(secs(1)).await;
    }
    net.split(&["a"]);
    sleep(secs(20)).await;
    assert_eq!(*ticks.lock().unwrap(), ["a"]);
    assert_eq!(events(&net, "b", EventKind::ClaimTaken), 1);
    net.cut_store("a");
    sleep(secs(20)).await;
    assert_eq!(*ticks.lock().unwrap(), ["a", "b"]);
}

/// Adds `node` to the list whenever it is not the last entry.
async fn tick(node: &'static str, ticks: Arc<Mutex<Vec<&'static str>>>) {
    loop {
        ticks.lock().unwrap().push(node);
        ticks.lock().unwrap().dedup();
        sleep(millis(10)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn children_that_cast_to_each_other_while_they_move_lose_nothing() {
    let net = cluster(2).await;
    for node in ["a", "b"] {
        let children = ["x", "y"].map(|id| ChildSpec::new(id, || Purse::start(0)));
        let supervisor = DistributedSupervisor::builder("s").children(children);
        net.open_store(node).await.unwrap();
        net.run_on(node, supervisor.start()).await.unwrap();
        sleep(secs(1)).await;
    }
    for (from, to) in [("s/x", "s/y"), ("s/y", "s/x")] {
        net.run_on("a", async { Purse::at(Global(from)).pay(Some(to.into())) })
            .await
            .unwrap();
    }
    net.stop("a").await;
    net.settle().await;
    for name in ["s/x", "s/y"] {
        assert_eq!(
            net.run_on("b", Purse::at(Global(name)).coins()).await,
            Ok(2)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_lease_neither_ends_a_supervisor_nor_finishes_a_temporary_child() {
    let net = purses().await;
    let child = |id: &'static str| ChildSpec::new(id, move || Purse::start(0).name(Global(id)));
    let local = ["1", "2", "3", "4", "5"]
        .into_iter()
        .fold(Supervisor::builder(), |it, id| it.child(child(id)));
    let distributed =
        DistributedSupervisor::builder("s").child(child("6").restart(Restart::Temporary));
    net.run_on("a", local.start()).await.unwrap();
    net.run_on("a", distributed.start()).await.unwrap();
    sleep(secs(1)).await;
    net.cut_store("a");
    sleep(secs(10)).await;
    net.heal();
    sleep(secs(2)).await;
    assert_eq!(events(&net, "a", EventKind::LeaseLost), 1);
    for name in ["1", "5", "6"] {
        assert_eq!(
            net.run_on("d", Purse::at(Global(name)).coins()).await,
            Ok(0)
        );
    }
}
