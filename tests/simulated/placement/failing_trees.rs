//! Trees with `move_after` in which a worker keeps failing.

use std::sync::Arc;

use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use test_servers::fragile::{BROKEN, Fragile, FragileClient, Health};
use test_servers::lists::secs;
use tokio::time::sleep;

use crate::failing::{Ward, down};

const NODES: [&str; 3] = ["a", "b", "c"];

/// A tree that starts on `a`. Its cache is always healthy, and its writer needs a database.
struct Shop {
    net: TestCluster,
    cache: Arc<Ward>,
    database: Arc<Ward>,
}

impl Shop {
    async fn new() -> Self {
        let shop = Self {
            net: cluster(NODES.len()).await,
            cache: Arc::default(),
            database: Arc::default(),
        };
        let tree = Supervisor::builder()
            .child(worker("cache", &shop.cache))
            .child(worker("writer", &shop.database));
        let trees = DistributedSupervisor::builder("all")
            .child(ChildSpec::supervisor("tree", move || tree.clone().start()))
            .move_after(3);
        for node in NODES {
            shop.net.run_on(node, trees.clone().start()).await.unwrap();
            sleep(secs(2)).await;
        }
        assert_eq!(shop.cache.take_starts(), ["a"]);
        shop
    }

    async fn lose_database(&self, nodes: &[&str], health: Health) {
        self.database.set(nodes, health);
        let crash = async { Global("writer").crash() };
        self.net.run_on("c", crash).await.unwrap();
    }

    async fn place(&self, worker: &str) -> String {
        let call = async { Global(worker).node_name().await };
        self.net.run_on("c", call).await.unwrap()
    }

    fn times_given_up(&self) -> u64 {
        let node = self.net.node("a");
        node.local().event_count(EventKind::SupervisorGaveUp)
    }
}

fn worker(id: &'static str, ward: &Arc<Ward>) -> ChildSpec {
    let around = ward.shared();
    ChildSpec::new(id, move || {
        Fragile::start(Arc::clone(&around)).name(Global(id))
    })
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_database_that_is_down_half_of_the_time_leaves_a_healthy_sibling_untouched()
{
    let shop = Shop::new().await;
    for _ in 0..15 {
        shop.lose_database(&NODES, BROKEN).await;
        sleep(secs(20)).await;
        assert_eq!(shop.place("cache").await, "a");
        shop.database.set(&NODES, Health::Good);
        sleep(secs(20)).await;
        assert_eq!(shop.place("writer").await, "a");
    }
    assert_eq!(shop.cache.take_starts(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_tree_that_gives_up_moves_at_once_and_takes_its_casts_along() {
    let shop = Shop::new().await;
    shop.lose_database(&["a"], BROKEN).await;
    for number in 0..50 {
        let cast = async { Global("writer").note(number) };
        shop.net.run_on("b", cast).await.unwrap();
        sleep(secs(1)).await;
    }
    assert_eq!(shop.times_given_up(), 0);

    sleep(secs(30)).await;
    assert_eq!(shop.times_given_up(), 1);
    let place = shop.place("writer").await;
    assert_ne!(place, "a");
    assert_eq!(shop.cache.take_starts(), [place]);
    assert_eq!(shop.database.notes(), Vec::from_iter(0..50));
}

#[tokio::test(start_paused = true)]
async fn a_tree_that_has_given_up_everywhere_is_back_after_the_outage() {
    let shop = Shop::new().await;
    shop.lose_database(&NODES, BROKEN).await;
    sleep(secs(300)).await;
    shop.database.set(&NODES, Health::Good);
    sleep(secs(40)).await;
    assert_eq!(shop.place("writer").await, shop.place("cache").await);
    assert_eq!(down(&shop.net, &NODES), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_tree_stays_while_its_worker_is_slow_to_start_or_to_fail() {
    for health in [Health::Slow(secs(100)), Health::Fails(secs(2))] {
        let shop = Shop::new().await;
        shop.lose_database(&["a"], health).await;
        sleep(secs(200)).await;
        assert_eq!(shop.place("cache").await, "a");
        assert_eq!(shop.cache.take_starts(), [""; 0], "{health:?}");
    }
}
