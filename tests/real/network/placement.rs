//! Children of a distributed supervisor while the network between their hosts fails. All hosts run
//! the same program, and call all children by name.

use std::time::{Duration, Instant};

use noex_testkit::{Network, TIMEOUT, host_address, is_long_run};
use tokio::time::{sleep, timeout};

use crate::network::hosts::{DETECTION, HOSTS, INTERVAL, THRESHOLD};
use crate::network::splits::{MINORITY, apart};
use crate::nodes::plan::{NodeProcess, Plan};
use crate::placement::places::{Places, agreed_places, check_time, count};

const WORKERS: usize = 20;

/// Starts `tests/programs/workers.rs` on each host.
async fn start() -> (Network, Vec<NodeProcess>) {
    start_with(|_host, plan| plan).await
}

async fn start_with(change: impl Fn(usize, Plan) -> Plan) -> (Network, Vec<NodeProcess>) {
    let network = Network::create(HOSTS);
    let starts = (0..HOSTS).map(|host| {
        let prefix = network.host(host).prefix();
        let plan = Plan::new(&format!("n{host}")).program("workers");
        let plan = plan
            .prefix(prefix)
            .port(4369)
            .interval(INTERVAL)
            .log("info");
        let plan = plan
            .variable("NOEX_LISTEN", &host_address(host))
            .variable("NOEX_JOIN_TIMEOUT", "1m")
            .variable("NOEX_RECONNECT_MAX_DELAY", "1s")
            .variable("NOEX_MISS_THRESHOLD", &THRESHOLD)
            .variable("TEST_HOSTS", &HOSTS)
            .variable("TEST_WORKERS", &WORKERS)
            .variable("TEST_CALLS", &50);
        let seeds = (0..HOSTS).map(|host| format!("{}:4369", host_address(host)));
        let plan = seeds.fold(plan, |plan, seed| plan.seed(&seed));
        let plan = change(host, plan);
        std::thread::spawn(|| plan.start())
    });
    let starts: Vec<_> = starts.collect();
    let nodes = starts.into_iter().map(|start| start.join().unwrap());
    let nodes = nodes.collect::<Vec<_>>();
    agreed_places(&nodes, WORKERS, &Places::new()).await;
    (network, nodes)
}

/// Removes all faults. Soon, there must be one copy of each worker, and all nodes must find it.
/// Returns where the workers are.
async fn heal(network: &Network, nodes: &[NodeProcess]) -> Places {
    network.set_bridge_rules(&[]);
    let healed = Instant::now();
    let settled = async {
        loop {
            let places = agreed_places(nodes, WORKERS, &Places::new()).await;
            if count(nodes, "started ") == count(nodes, "ended ") + WORKERS {
                return places;
            }
            sleep(Duration::from_millis(10)).await;
        }
    };
    let places = timeout(TIMEOUT, settled).await;
    let places = places.expect("there is one copy of each worker in time");
    check_time("one copy", healed.elapsed(), Duration::from_secs(2));
    places
}

/// Returns the places on these hosts.
fn on(hosts: &[usize], places: &Places) -> Places {
    let is_there = |place: &str| {
        hosts
            .iter()
            .any(|host| place.starts_with(&format!("n{host} ")))
    };
    let there = places.iter().filter(|(_, place)| is_there(place));
    there
        .map(|(worker, place)| (*worker, place.clone()))
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root, network namespaces and nft"]
async fn contract_c64_after_a_split_the_children_of_the_larger_side_stay() {
    let (network, nodes) = start().await;
    split_and_heal(network, nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root, network namespaces, nft and faketime"]
async fn contract_c64_the_larger_side_also_wins_if_the_clocks_are_an_hour_apart() {
    // By the wall clock, the claims of the smaller side are the older ones.
    let slow_clock = |host, plan: Plan| {
        let offset = if MINORITY.contains(&host) {
            "-1h"
        } else {
            "+0"
        };
        plan.shift_clock(offset)
    };
    let (network, nodes) = start_with(slow_clock).await;
    let hour = |host: usize| nodes[host].log()[0].split(':').next().map(str::to_owned);
    assert_ne!(hour(0), hour(4), "the clocks were not changed");
    split_and_heal(network, nodes).await;
}

async fn split_and_heal(network: Network, nodes: Vec<NodeProcess>) {
    let before = agreed_places(&nodes, WORKERS, &Places::new()).await;
    network.set_bridge_rules(&apart());
    let (minority, majority) = nodes.split_at(MINORITY.len());
    let lost = on(&[2, 3, 4], &before);
    let small = agreed_places(minority, WORKERS, &lost).await;
    let large = agreed_places(majority, WORKERS, &on(&MINORITY, &before)).await;
    sleep(if is_long_run() {
        Duration::from_secs(20)
    } else {
        DETECTION
    })
    .await;
    assert_eq!(on(&MINORITY, &small).len(), WORKERS);
    assert_eq!(heal(&network, &nodes).await, large);
    // For each copy on the smaller side, its node logs once that another process has won.
    let told = |nodes: &[NodeProcess]| {
        let words = ["WARN", "child also runs on another node", "winner="];
        nodes
            .iter()
            .map(|node| node.logged_times(&words))
            .sum::<usize>()
    };
    // A copy that was still being started is told, too.
    assert!(told(minority) >= count(minority, "ended "));
    assert_eq!((told(majority), count(majority, "ended ")), (0, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root, network namespaces and nft"]
async fn contract_c64_a_host_that_is_cut_off_in_one_direction_loses_its_children_only() {
    let (network, nodes) = start().await;
    for end in ["saddr", "daddr"] {
        let before = agreed_places(&nodes, WORKERS, &Places::new()).await;
        let lost = on(&[4], &before);
        network.set_bridge_rules(&[format!("ip {end} {} drop", host_address(4))]);
        let during = agreed_places(&nodes[..4], WORKERS, &lost).await;
        // If the network is repaired before this host has lost the others, its children stay.
        agreed_places(&nodes[4..], WORKERS, &on(&[0, 1, 2, 3], &before)).await;
        assert_eq!(heal(&network, &nodes).await, during);
        let stayed = during
            .iter()
            .filter(|(worker, place)| before[worker] == **place);
        assert_eq!(stayed.count(), WORKERS - lost.len());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root, network namespaces and nft"]
async fn contract_c64_after_a_link_has_flapped_there_is_one_copy_of_each_child() {
    let (network, nodes) = start().await;
    for outage in [400, 1_300, 900, 1_500, 1_200] {
        network.set_bridge_rules(&apart());
        sleep(Duration::from_millis(outage)).await;
        network.set_bridge_rules(&[]);
        sleep(Duration::from_millis(300)).await;
    }
    heal(&network, &nodes).await;
}
