//! A node asks all members before it starts a free child, slot or singleton.

use std::sync::{Arc, Mutex};

use noex::prelude::*;
use noex::testing::{TestCluster, cluster, cluster_with_seed};
use noex_core::EventKind;
use test_servers::lists::{events, host, millis, places, secs};
use tokio::time::sleep;

/// Each start of a [`Witness`]: its number, and the name of its node.
type Starts = Arc<Mutex<Vec<(usize, String)>>>;

struct Witness;

#[noex::server]
impl Witness {
    fn init(number: usize, starts: Starts) -> Self {
        let node = Node::current().unwrap().id().name().to_owned();
        starts.lock().unwrap().push((number, node));
        Self
    }

    #[call]
    fn ping(&self) {}
}

/// Takes the recorded starts, and returns the sorted numbers of those that `is_counted` accepts.
fn take(starts: &Starts, is_counted: impl Fn(&str) -> bool) -> Vec<usize> {
    let mut starts = starts.lock().unwrap();
    let counted = starts.drain(..).filter(|(_, node)| is_counted(node));
    let mut numbers: Vec<_> = counted.map(|(number, _)| number).collect();
    numbers.sort_unstable();
    numbers
}

async fn children(net: &TestCluster, nodes: &[&str], count: usize) -> Starts {
    let starts = Starts::default();
    for node in nodes {
        let child = |number: usize| {
            let starts = Arc::clone(&starts);
            let start = move || Witness::start((number, Arc::clone(&starts)));
            ChildSpec::new(number.to_string(), start)
        };
        let builder = DistributedSupervisor::builder("all").children((0..count).map(child));
        let start = builder.min_hosts(nodes.len()).start();
        net.run_on(node, start).await.unwrap();
    }
    net.settle().await;
    sleep(secs(2)).await;
    starts
}

async fn singleton(net: &TestCluster, nodes: &[&str]) -> Starts {
    let starts = Starts::default();
    for node in nodes {
        let starts = Arc::clone(&starts);
        let start = move || Witness::start((0, Arc::clone(&starts))).name(Global("one"));
        let supervisor = Supervisor::builder().child(ChildSpec::new("one", start));
        net.run_on(node, supervisor.start()).await.unwrap();
        net.settle().await;
    }
    assert_eq!(take(&starts, |_| true), [0]);
    starts
}

fn conflicts(net: &TestCluster, nodes: &[&str]) -> u64 {
    let of_node = |node: &&str| events(net, node, EventKind::NameConflict);
    nodes.iter().map(of_node).sum()
}

/// Messages take longer than the turn of a host, as they do if the processors are busy.
async fn kill_one_of_three_slow_nodes(count: usize) {
    let net = cluster(3).await;
    net.set_clock_offset("a", secs(3_600));
    let starts = children(&net, &["a", "b", "c"], count).await;
    let lost = take(&starts, |node| node == "c");
    assert!(!lost.is_empty());
    net.set_detection_time(secs(600));
    net.set_delay(secs(11)..=secs(15));
    net.kill("c");
    sleep(secs(180)).await;
    assert_eq!(take(&starts, |_| true), lost);
    assert_eq!(conflicts(&net, &["a", "b"]), 0);
}

#[tokio::test(start_paused = true)]
async fn contract_c67_the_children_of_a_killed_node_start_once_on_slow_nodes() {
    kill_one_of_three_slow_nodes(60).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: many children"]
async fn contract_c67_none_of_6000_children_starts_twice_when_a_node_is_killed() {
    kill_one_of_three_slow_nodes(6_000).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c67_one_of_five_standbys_starts_when_the_node_of_a_singleton_stops() {
    let nodes = ["a", "b", "c", "d", "e", "f"];
    for (seed, delay) in [(1, 3), (2, 3), (3, 300), (4, 3_000)] {
        let net = cluster_with_seed(6, seed).await;
        let starts = singleton(&net, &nodes).await;
        net.set_delay(millis(1)..=millis(delay));
        net.stop("a").await;
        sleep(secs(30)).await;
        assert_eq!(take(&starts, |_| true), [0], "seed {seed}");
        assert_eq!(conflicts(&net, &nodes[1..]), 0, "seed {seed}");
        let call = async { Global("one").ping().timeout(secs(30)).await };
        assert_eq!(net.run_on("b", call).await, Ok(()), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c67_hosts_that_start_on_slow_links_take_each_slot_once() {
    let net = cluster(3).await;
    net.set_delay(millis(1_500)..=secs(2));
    let nodes = ["a", "b", "c"];
    for node in nodes {
        net.node(node).local().keep_events();
    }
    tokio::join!(host(&net, "a"), host(&net, "b"), host(&net, "c"));
    sleep(secs(20)).await;
    net.set_delay(millis(1)..=millis(3));
    sleep(secs(20)).await;
    let mut taken = 0;
    for node in nodes {
        for event in net.node(node).local().events() {
            if event.kind == EventKind::ChildrenClaimed {
                let (_, slots) = event.text.rsplit_once(" slots=").unwrap();
                taken += slots.parse::<u32>().unwrap();
            }
        }
    }
    assert_eq!(taken, 1_024);
    assert_eq!(conflicts(&net, &nodes), 0);
    assert_eq!(places(&net, "a", 20).await.len(), 20);
}

#[tokio::test(start_paused = true)]
async fn a_takeover_waits_for_a_frozen_member_but_not_for_one_that_can_not_be_reached() {
    let net = cluster(4).await;
    let starts = singleton(&net, &["a", "b"]).await;
    net.cut("b", "c");
    net.settle().await;
    net.freeze("d", secs(3));
    net.kill("a");
    sleep(millis(2_900)).await;
    assert_eq!(take(&starts, |_| true), [0; 0]);
    sleep(secs(7)).await;
    assert_eq!(take(&starts, |_| true), [0]);
}

#[tokio::test(start_paused = true)]
async fn the_first_node_keeps_its_older_name_against_a_node_that_has_just_joined() {
    let net = cluster(1).await;
    net.start("b").await;
    net.set_delay(millis(50)..=millis(50));
    let start = |node| {
        let start = Witness::start((0, Starts::default())).name(Global("one"));
        net.run_on(node, start)
    };
    let older = start("a").await.unwrap();
    sleep(millis(10)).await;
    start("b").await.unwrap();
    net.settle().await;
    assert_eq!(net.node("b").registry().whereis("one"), Some(older.pid()));
}
