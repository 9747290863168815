//! Trees that try one node after another, because a worker is down.

use std::sync::Arc;

use noex::prelude::*;
use noex::supervisor::{DistributedSupervisorBuilder, RestartDelay, SupervisorBuilder};
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use test_servers::fragile::{BROKEN, Fragile, FragileClient, Health};
use test_servers::lists::{millis, secs};
use test_servers::log::Log;
use tokio::time::{Duration, sleep};

use crate::failing::{Ward, down};

const NODES: [&str; 3] = ["a", "b", "c"];

#[derive(Serialize, Deserialize)]
struct Session;

#[noex::server(movable)]
impl Session {
    fn init() -> Self {
        Self
    }
}

/// A tree that starts on `a`. Its cache is always healthy, and its writers need a database.
struct Shop {
    net: TestCluster,
    cache: Arc<Ward>,
    database: Arc<Ward>,
}

impl Shop {
    async fn new() -> Self {
        Self {
            net: cluster(NODES.len()).await,
            cache: Arc::default(),
            database: Arc::default(),
        }
    }

    fn cache(&self) -> ChildSpec {
        worker("cache", &self.cache)
    }

    fn writer(&self, id: &'static str) -> ChildSpec {
        worker(id, &self.database)
    }

    async fn host(&self, tree: SupervisorBuilder) {
        self.host_with(trees(tree)).await;
    }

    async fn host_with(&self, trees: DistributedSupervisorBuilder) {
        for node in NODES {
            self.net.run_on(node, trees.clone().start()).await.unwrap();
            sleep(secs(1)).await;
        }
        assert_eq!(self.cache.take_starts(), ["a"]);
    }

    async fn lose_database(&self, nodes: &[&str], writers: &[&str]) {
        self.database.set(nodes, BROKEN);
        for writer in writers {
            let crash = async { Global(writer).crash() };
            self.net.run_on("c", crash).await.unwrap();
        }
    }

    fn restore_database(&self) {
        self.database.set(&NODES, Health::Good);
    }

    async fn place(&self, worker: &str) -> String {
        let call = async { Global(worker).node_name().await };
        self.net.run_on("c", call).await.unwrap()
    }

    /// Calls the cache ten times a second. Each call must be answered within a second.
    async fn use_cache(&self, time: Duration) {
        for _ in 0..time.as_millis() / 100 {
            let call = async { Global("cache").node_name().timeout(secs(1)).await };
            self.net.run_on("c", call).await.unwrap();
            sleep(millis(100)).await;
        }
    }

    fn events(&self, kind: EventKind) -> u64 {
        let count = |node| self.net.node(node).local().event_count(kind);
        NODES.map(count).iter().sum()
    }

    /// Checks that the cache has been on each other node once, and is back on `a`.
    fn assert_one_tour(&self) {
        let mut starts = self.cache.take_starts();
        assert_eq!(starts.pop().unwrap(), "a");
        starts.sort();
        assert_eq!(starts, ["b", "c"]);
    }
}

fn worker(id: &'static str, ward: &Arc<Ward>) -> ChildSpec {
    let around = ward.shared();
    ChildSpec::new(id, move || {
        Fragile::start(Arc::clone(&around)).name(Global(id))
    })
}

/// Under the default restart limit, one child at a time can keep failing with this delay.
fn supervisor() -> SupervisorBuilder {
    Supervisor::builder()
        .keep_global_names()
        .restart_delay(RestartDelay {
            first: secs(1),
            max: secs(8),
        })
}

fn trees(tree: SupervisorBuilder) -> DistributedSupervisorBuilder {
    DistributedSupervisor::builder("all")
        .child(ChildSpec::supervisor("tree", move || tree.clone().start()))
        .move_after(3)
}

#[tokio::test(start_paused = true)]
async fn contract_c96_a_cache_keeps_answering_while_two_writers_fail_on_every_node() {
    let shop = Shop::new().await;
    let session = ChildSpec::new("session", || Session::start(()));
    let workers = [
        shop.writer("one"),
        shop.cache(),
        shop.writer("two"),
        session,
    ];
    shop.host(supervisor().children(workers)).await;
    let (log, _guard) = Log::start();

    // The writers fail at different times, so they only retry together after a move.
    shop.lose_database(&NODES, &["one"]).await;
    shop.use_cache(secs(5)).await;
    shop.lose_database(&NODES, &["two"]).await;
    shop.use_cache(secs(115)).await;
    shop.assert_one_tour();
    assert_eq!(down(&shop.net, &NODES), ["one", "two"]);
    assert_eq!(shop.events(EventKind::SupervisorGaveUp), 0);
    assert_eq!(shop.events(EventKind::StateLost), 1);
    assert_eq!(log.lines("tree tries other nodes").len(), 1);

    shop.restore_database();
    sleep(secs(9)).await;
    assert_eq!(shop.place("one").await, "a");
    assert_eq!(shop.place("two").await, "a");
    assert_eq!(shop.cache.take_starts(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn contract_c96_a_short_outage_moves_no_tree() {
    let shop = Shop::new().await;
    let tree = supervisor()
        .intensity(100, secs(1))
        .restart_delay(RestartDelay {
            first: millis(100),
            max: millis(100),
        });
    shop.host(tree.child(shop.cache()).child(shop.writer("one")))
        .await;
    for _ in 0..3 {
        shop.lose_database(&NODES, &["one"]).await;
        sleep(millis(4_800)).await;
        shop.restore_database();
        sleep(secs(2)).await;
    }
    assert_eq!(shop.place("one").await, "a");
    assert_eq!(shop.cache.take_starts(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn contract_c96_the_writers_of_a_nested_supervisor_keep_no_cache_down() {
    for strategy in [
        Strategy::OneForOne,
        Strategy::RestForOne,
        Strategy::OneForAll,
    ] {
        let shop = Shop::new().await;
        let writers = [shop.writer("one"), shop.writer("two")];
        let inner = supervisor().strategy(strategy).children(writers);
        let inner = ChildSpec::supervisor("inner", move || inner.clone().start());
        // The root has no restart delay, so it would give up if `inner` failed to start.
        let root = Supervisor::builder().keep_global_names();
        shop.host(root.child(inner).child(shop.cache())).await;

        shop.lose_database(&NODES, &["one"]).await;
        shop.use_cache(secs(40)).await;
        shop.assert_one_tour();
        shop.restore_database();
        sleep(secs(9)).await;
        assert_eq!(shop.place("two").await, "a", "{strategy:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c96_later_siblings_wait_for_a_failing_worker_and_keep_their_casts() {
    let shop = Shop::new().await;
    let later = Arc::<Ward>::default();
    let once = Arc::<Ward>::default();
    let workers = [
        shop.cache(),
        shop.writer("one"),
        worker("once", &once).restart(Restart::Temporary),
        worker("later", &later),
    ];
    let tree = supervisor().strategy(Strategy::RestForOne);
    shop.host(tree.children(workers)).await;
    later.take_starts();
    once.take_starts();

    shop.lose_database(&NODES, &["one"]).await;
    for number in 0..40 {
        shop.use_cache(secs(1)).await;
        let casts = async {
            Global("one").note(number).unwrap();
            Global("later").note(number).unwrap();
        };
        shop.net.run_on("b", casts).await;
    }
    shop.assert_one_tour();
    assert_eq!(later.take_starts(), [""; 0]);

    shop.restore_database();
    sleep(secs(9)).await;
    assert_eq!(later.take_starts(), ["a"]);
    assert_eq!(once.take_starts(), ["a"]);
    assert_eq!(later.notes(), Vec::from_iter(0..40));
    assert_eq!(shop.database.notes(), Vec::from_iter(0..40));
}

#[tokio::test(start_paused = true)]
async fn a_temporary_worker_that_needs_the_database_returns_with_it() {
    for strategy in [Strategy::OneForOne, Strategy::RestForOne] {
        let shop = Shop::new().await;
        let job = shop.writer("job").restart(Restart::Temporary);
        let tree = supervisor().strategy(strategy);
        shop.host(tree.children([shop.cache(), job, shop.writer("one")]))
            .await;
        shop.lose_database(&NODES, &["one"]).await;
        shop.use_cache(secs(40)).await;
        shop.assert_one_tour();

        shop.restore_database();
        sleep(secs(9)).await;
        assert_eq!(shop.place("job").await, "a", "{strategy:?}");
        assert_eq!(shop.place("one").await, "a", "{strategy:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_can_only_be_tried_once_does_not_hold_up_later_ones() {
    let shop = Shop::new().await;
    let cache = shop.cache();
    let writer = shop.writer("one");
    let database = shop.database.shared();
    let tree = ChildSpec::supervisor("tree", move || {
        let job = ChildSpec::temporary("job", Fragile::start(Arc::clone(&database)));
        let tree = supervisor().strategy(Strategy::RestForOne);
        tree.children([job, cache.clone(), writer.clone()]).start()
    });
    let trees = DistributedSupervisor::builder("all").child(tree);
    shop.host_with(trees.move_after(3)).await;
    shop.lose_database(&NODES, &["one"]).await;
    shop.use_cache(secs(40)).await;
    shop.assert_one_tour();
    assert_eq!(down(&shop.net, &NODES), ["one"]);
}

#[tokio::test(start_paused = true)]
async fn writers_that_time_out_slowly_do_not_get_the_tree_killed_while_it_starts() {
    let shop = Shop::new().await;
    let writers = ["one", "two", "three"].map(|id| shop.writer(id));
    shop.host(supervisor().child(shop.cache()).children(writers))
        .await;
    shop.lose_database(&NODES, &["one"]).await;
    shop.database.set(&NODES, Health::Fails(secs(31)));
    sleep(secs(900)).await;
    shop.assert_one_tour();
}

#[tokio::test(start_paused = true)]
async fn contract_c96_a_tree_finds_the_only_node_that_works_and_its_tour_ends_there() {
    for [broken, working] in [["b", "c"], ["c", "b"]] {
        let shop = Shop::new().await;
        shop.host(supervisor().child(shop.cache()).child(shop.writer("one")))
            .await;
        shop.lose_database(&["a", broken], &["one"]).await;
        shop.use_cache(secs(30)).await;
        assert_eq!(shop.place("one").await, working);

        // A new tour does not stop at the nodes of the previous one.
        shop.restore_database();
        shop.lose_database(&["a", working], &["one"]).await;
        shop.use_cache(secs(30)).await;
        assert_eq!(shop.place("one").await, broken);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c96_a_tree_keeps_running_if_its_node_stops_during_the_outage() {
    let shop = Shop::new().await;
    shop.host(supervisor().child(shop.cache()).child(shop.writer("one")))
        .await;
    shop.lose_database(&NODES, &["one"]).await;
    sleep(secs(40)).await;
    shop.assert_one_tour();

    shop.net.stop("a").await;
    shop.use_cache(secs(60)).await;
    assert_eq!(shop.cache.take_starts().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_tour_of_more_than_ten_minutes_ends_too() {
    let shop = Shop::new().await;
    shop.host(
        supervisor()
            .child(shop.cache())
            .child(shop.writer("one"))
            .restart_delay(RestartDelay {
                first: secs(200),
                max: secs(200),
            }),
    )
    .await;
    shop.lose_database(&NODES, &["one"]).await;
    sleep(secs(3 * 400 + 550)).await;
    shop.assert_one_tour();
}

#[tokio::test(start_paused = true)]
async fn a_tree_that_arrives_for_another_reason_does_not_start_without_a_worker() {
    let shop = Shop::new().await;
    shop.host(supervisor().child(shop.writer("one")).child(shop.cache()))
        .await;
    shop.database.set(&["b", "c"], BROKEN);
    shop.net.stop("a").await;
    sleep(secs(10)).await;
    assert_eq!(shop.cache.take_starts(), [""; 0]);
    assert_eq!(down(&shop.net, &["b", "c"]), ["all/tree"]);
}

#[tokio::test(start_paused = true)]
async fn a_one_for_all_tree_fails_on_the_other_nodes_and_retries_on_its_own() {
    let shop = Shop::new().await;
    let tree = supervisor().strategy(Strategy::OneForAll);
    shop.host(tree.child(shop.writer("one")).child(shop.cache()))
        .await;
    shop.lose_database(&NODES, &["one"]).await;
    sleep(secs(60)).await;
    let starts = shop.database.take_starts();
    for node in ["b", "c"] {
        assert_eq!(starts.iter().filter(|start| *start == node).count(), 3);
    }
    assert_eq!(down(&shop.net, &NODES), ["one"]);

    shop.restore_database();
    sleep(secs(9)).await;
    assert_eq!(shop.cache.take_starts(), ["a"]);
}

#[tokio::test(start_paused = true)]
async fn contract_c96_with_ignore_nested_workers_a_running_tree_stays() {
    let shop = Shop::new().await;
    let tree = supervisor().child(shop.cache()).child(shop.writer("one"));
    shop.host_with(trees(tree).ignore_nested_workers()).await;
    shop.lose_database(&["a"], &["one"]).await;
    sleep(secs(120)).await;
    assert_eq!(shop.cache.take_starts(), [""; 0]);
    assert_eq!(down(&shop.net, &NODES), ["one"]);
}
