//! Children that keep failing: when they move, and when they count as down.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use noex::prelude::*;
use noex::supervisor::RestartDelay;
use noex::testing::{TestCluster, cluster};
use noex_supervisor::parts::down_children;
use test_servers::fragile::{
    BROKEN, ERROR, Fragile, FragileClient, Health, Surroundings, children,
};
use test_servers::lists::{millis, secs};
use test_servers::log::Log;
use tokio::time::sleep;

/// The health of each node, and what its children have done.
#[derive(Default)]
pub(crate) struct Ward {
    health: Mutex<BTreeMap<String, Health>>,
    starts: Mutex<Vec<String>>,
    notes: Mutex<Vec<u32>>,
}

impl Surroundings for Ward {
    fn starting(&self, node: &str) -> Health {
        self.starts.lock().unwrap().push(node.to_owned());
        self.health
            .lock()
            .unwrap()
            .get(node)
            .copied()
            .unwrap_or_default()
    }

    fn noted(&self, number: u32) {
        self.notes.lock().unwrap().push(number);
    }
}

impl Ward {
    pub(crate) fn set(&self, nodes: &[&str], health: Health) {
        for node in nodes {
            self.health
                .lock()
                .unwrap()
                .insert((*node).to_owned(), health);
        }
    }

    pub(crate) fn shared(self: &Arc<Self>) -> Arc<dyn Surroundings> {
        Arc::<Self>::clone(self)
    }

    pub(crate) fn take_starts(&self) -> Vec<String> {
        std::mem::take(&mut self.starts.lock().unwrap())
    }

    pub(crate) fn notes(&self) -> Vec<u32> {
        self.notes.lock().unwrap().clone()
    }
}

async fn host(net: &TestCluster, nodes: &[&str], count: usize, ward: &Arc<Ward>) {
    for node in nodes {
        let builder =
            DistributedSupervisor::builder("all").children(children(count, &ward.shared()));
        net.run_on(node, builder.rebalance().move_after(3).start())
            .await
            .unwrap();
    }
    sleep(secs(1)).await;
}

async fn place(net: &TestCluster, child: usize) -> String {
    let call = async { Global(format!("all/{child}")).node_name().await };
    net.run_on("a", call).await.unwrap()
}

async fn crash(net: &TestCluster) {
    net.run_on("a", async { Global("all/0").crash() })
        .await
        .unwrap();
}

pub(crate) fn down(net: &TestCluster, nodes: &[&str]) -> Vec<String> {
    let children = nodes
        .iter()
        .flat_map(|node| down_children(net.node(node).local()));
    let mut names = Vec::from_iter(children.map(|child| child.name()));
    names.dedup();
    names
}

#[tokio::test(start_paused = true)]
async fn contract_c96_a_child_leaves_a_node_on_which_it_keeps_failing_and_keeps_its_casts() {
    let slow = Health::Fails(secs(7));
    let hangs = Health::Slow(secs(9_999));
    for health in [BROKEN, Health::Crashes, slow, hangs] {
        let net = cluster(2).await;
        let ward = Arc::<Ward>::default();
        host(&net, &["a"], 1, &ward).await;
        host(&net, &["b"], 1, &ward).await;
        ward.set(&["a"], health);
        crash(&net).await;
        for number in 0..20 {
            sleep(millis(50)).await;
            net.run_on("b", async { Global("all/0").note(number) })
                .await
                .unwrap();
        }
        sleep(secs(100)).await;
        assert_eq!(ward.take_starts(), ["a", "a", "a", "b"], "{health:?}");
        assert_eq!(ward.notes(), Vec::from_iter(0..20), "{health:?}");
        assert_eq!(down(&net, &["a", "b"]), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c103_the_metrics_of_children_have_no_dynamic_id_and_no_error() {
    // These IDs have the same checksum, so they share a series.
    const CUSTOMERS: [&str; 2] = ["ada@example.com", "bEa@example.com"];
    let hangs = Health::Slow(secs(9_999));
    for (health, metric) in [
        (BROKEN, "noex_child_down"),
        (hangs, "noex_child_starting_seconds"),
    ] {
        let net = cluster(1).await;
        let observer = net.node("a").observer().await;
        let ward = Arc::<Ward>::default();
        let around = ward.shared();
        let child = move |id: &str| {
            let around = Arc::clone(&around);
            ChildSpec::new(id, move || Fragile::start(Arc::clone(&around)))
        };
        net.run_on("a", async {
            let fixed = DistributedSupervisor::builder("all").child(child("mailer"));
            fixed.start().await.unwrap();
            let dynamic = DistributedSupervisor::dynamic("feeds", move |id, (): ()| child(id));
            dynamic.start().await.unwrap();
            for id in CUSTOMERS {
                let feeds = DynamicChildren::<()>::of("feeds");
                feeds.start_child(id, ()).await.unwrap();
            }
            sleep(secs(30)).await;

            ward.set(&["a"], health);
            Global("all/mailer").crash().unwrap();
            for id in CUSTOMERS {
                Global(format!("feeds/{id}")).crash().unwrap();
            }
        })
        .await;
        sleep(secs(8)).await;

        let metrics = observer.metrics().await;
        assert_eq!(child_labels(&metrics, metric), ["all/mailer", "feeds/#5b"]);
        assert!(!metrics.contains("example.com") && !metrics.contains(ERROR));
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c103_the_metrics_of_a_local_supervisor_only_name_the_children_of_its_builder() {
    let hangs = Health::Slow(secs(9_999));
    for (health, metric) in [
        (BROKEN, "noex_child_down"),
        (hangs, "noex_child_starting_seconds"),
    ] {
        for (id, label) in [("mailer", "mailer"), ("ada@example.com", "#5b")] {
            let net = cluster(1).await;
            let observer = net.node("a").observer().await;
            let ward = Arc::<Ward>::default();
            let child = |id: &'static str| {
                let around = ward.shared();
                ChildSpec::new(id, move || {
                    Fragile::start(Arc::clone(&around)).name(Global(id))
                })
            };
            let builder = Supervisor::builder().child(child("mailer"));
            let supervisor = net.run_on("a", builder.start()).await.unwrap();
            net.run_on("a", async {
                let added = child("ada@example.com");
                supervisor.start_child(added).await.unwrap();
                ward.set(&["a"], health);
                Global(id).crash().unwrap();
            })
            .await;
            sleep(secs(8)).await;

            assert_eq!(child_labels(&observer.metrics().await, metric), [label]);
        }
    }
}

/// Returns the `child` label of each series of `metric`.
fn child_labels<'a>(metrics: &'a str, metric: &str) -> Vec<&'a str> {
    let series = metrics.lines().filter(|line| line.starts_with(metric));
    series.filter_map(|line| line.split('"').nth(1)).collect()
}

#[tokio::test(start_paused = true)]
async fn contract_c96_children_find_the_only_node_that_works() {
    let net = cluster(5).await;
    let ward = Arc::<Ward>::default();
    ward.set(&["a", "b", "c"], BROKEN);
    host(&net, &["e"], 0, &ward).await;
    host(&net, &["a", "b", "c", "d"], 12, &ward).await;
    sleep(secs(4)).await;
    for child in 0..12 {
        assert_eq!(place(&net, child).await, "d");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c96_a_broken_new_node_returns_its_children_and_takes_none_for_ten_minutes() {
    let net = cluster(3).await;
    let ward = Arc::<Ward>::default();
    ward.set(&["c"], BROKEN);
    host(&net, &["a", "b"], 12, &ward).await;
    host(&net, &["c"], 12, &ward).await;
    sleep(secs(15)).await;
    assert!(ward.take_starts().iter().any(|node| node == "c"));
    for child in 0..12 {
        assert_ne!(place(&net, child).await, "c");
    }

    ward.set(&["c"], Health::Good);
    sleep(secs(580)).await;
    assert_eq!(ward.take_starts(), [""; 0]);
    sleep(secs(30)).await;
    assert_eq!(ward.take_starts(), ["c"; 4]);
}

#[tokio::test(start_paused = true)]
async fn contract_c96_a_child_that_fails_everywhere_backs_off_and_is_down_until_it_recovers() {
    let nodes = ["a", "b", "c"];
    for health in [BROKEN, Health::Fails(secs(20))] {
        let net = cluster(3).await;
        let ward = Arc::<Ward>::default();
        ward.set(&nodes, health);
        host(&net, &nodes, 1, &ward).await;
        sleep(secs(200)).await;
        ward.take_starts();
        for _ in 0..120 {
            assert_eq!(down(&net, &nodes), ["all/0"], "{health:?}");
            sleep(secs(1)).await;
        }
        assert!(ward.take_starts().len() <= 6);

        ward.set(&["b"], Health::Good);
        sleep(secs(100)).await;
        assert_eq!(place(&net, 0).await, "b");
        assert_eq!(down(&net, &nodes), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn occasional_crashes_with_slow_restarts_neither_move_a_child_nor_count_as_down() {
    let net = cluster(2).await;
    let ward = Arc::<Ward>::default();
    host(&net, &["a"], 1, &ward).await;
    host(&net, &["b"], 1, &ward).await;
    ward.set(&["a"], Health::Slow(secs(10)));
    for _ in 0..4 {
        crash(&net).await;
        for _ in 0..16 {
            sleep(secs(1)).await;
            assert_eq!(down(&net, &["a"]), [""; 0]);
        }
    }
    assert_eq!(ward.take_starts(), ["a"; 5]);
}

#[tokio::test(start_paused = true)]
async fn a_child_without_another_host_restarts_on_its_node() {
    let net = cluster(1).await;
    let ward = Arc::<Ward>::default();
    ward.set(&["a"], BROKEN);
    host(&net, &["a"], 1, &ward).await;
    sleep(secs(8)).await;
    assert!(
        down_children(net.node("a").local())[0]
            .error
            .contains(ERROR)
    );
    ward.set(&["a"], Health::Good);
    sleep(secs(8)).await;
    assert_eq!(place(&net, 0).await, "a");
}

#[tokio::test(start_paused = true)]
async fn contract_c96_the_child_of_a_local_supervisor_is_down_until_it_is_terminated() {
    for health in [BROKEN, Health::Crashes] {
        let net = cluster(1).await;
        let ward = Arc::<Ward>::default();
        let delay = RestartDelay {
            first: secs(3),
            max: secs(3),
        };
        let child = test_servers::fragile::standby(ward.shared());
        let root = Supervisor::builder().restart_delay(delay).child(child);
        let root = net.run_on("a", root.start()).await.unwrap();
        ward.set(&["a"], health);
        net.run_on("a", async { Global("gold").crash() })
            .await
            .unwrap();
        sleep(secs(10)).await;
        assert_eq!(down(&net, &["a"]), ["gold"], "{health:?}");
        net.run_on("a", root.terminate_child("gold")).await.unwrap();
        assert_eq!(down(&net, &["a"]), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_supervisor_whose_worker_keeps_failing_is_down_and_moves() {
    // A worker that has started is retried for a minute, and is itself down meanwhile.
    for (health, child) in [(BROKEN, "all/tree"), (Health::Crashes, "0")] {
        let net = cluster(2).await;
        let ward = Arc::<Ward>::default();
        ward.set(&["a"], health);
        let workers = children(1, &ward.shared());
        let tree = move || Supervisor::builder().children(workers.clone()).start();
        let builder = DistributedSupervisor::builder("all")
            .child(ChildSpec::supervisor("tree", tree))
            .move_after(3);
        net.run_on("a", builder.clone().start()).await.unwrap();
        sleep(secs(10)).await;
        assert_eq!(down(&net, &["a"]), [child], "{health:?}");

        net.run_on("b", builder.start()).await.unwrap();
        sleep(secs(70)).await;
        assert_eq!(ward.take_starts().last().unwrap(), "b", "{health:?}");
        assert_eq!(down(&net, &["a", "b"]), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn the_workers_of_a_moved_tree_find_their_names_free() {
    let net = cluster(2).await;
    let ward = Arc::<Ward>::default();
    let workers = ["first", "second", "third"].map(|name| {
        let around = ward.shared();
        ChildSpec::new(name, move || {
            Fragile::start(Arc::clone(&around)).name(Global(name))
        })
    });
    let tree = Supervisor::builder().children(workers);
    let builder = DistributedSupervisor::builder("all")
        .child(ChildSpec::supervisor("tree", move || tree.clone().start()))
        .move_after(3);
    for node in ["a", "b"] {
        net.run_on(node, builder.clone().start()).await.unwrap();
        sleep(secs(1)).await;
    }

    let (log, _guard) = Log::start();
    net.stop("a").await;
    let call = async { Global("second").node_name().await };
    assert_eq!(net.run_on("b", call).await.unwrap(), "b");
    assert_eq!(log.lines("child stands by"), [""; 0]);
}
