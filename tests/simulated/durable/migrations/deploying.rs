//! Clusters in which the nodes run different versions.

use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::testing::{TestCluster, cluster, cluster_with_seed};
use noex_core::EventKind;
use noex_testkit::seeds;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::json;
use test_servers::lists::{events, millis, secs};
use tokio::sync::watch;
use tokio::time::sleep;

use super::wallet::{
    MovableV1, MovableV2, NO_DOWNGRADE, NO_UPGRADE, V1, V1Client, V2, V3, put, stored,
};

const HOSTS: [&str; 3] = ["a", "b", "c"];
const CHILDREN: u64 = 6;
const KEYS: u64 = 24;

#[derive(Clone, Copy)]
enum Program {
    V1,
    V2,
    V3,
    MovableV1,
    MovableV2,
}

/// Starts the host of the wallets, and a supervisor with more of them as its children.
async fn run(net: &TestCluster, node: &str, program: Program) {
    async fn start<E: Entity<Shared = (), Args = u64>>() {
        E::host(()).await.unwrap();
        let child = |it: u64| ChildSpec::new(it.to_string(), move || E::start(it * 40));
        let supervisor = DistributedSupervisor::builder("s").children((0..CHILDREN).map(child));
        supervisor.start().await.unwrap();
    }
    net.open_store(node).await.unwrap();
    match program {
        Program::V1 => net.run_on(node, start::<V1>()).await,
        Program::V2 => net.run_on(node, start::<V2>()).await,
        Program::V3 => net.run_on(node, start::<V3>()).await,
        Program::MovableV1 => net.run_on(node, start::<MovableV1>()).await,
        Program::MovableV2 => net.run_on(node, start::<MovableV2>()).await,
    }
}

/// Starts three hosts. The node "d" only calls.
async fn start(net: TestCluster, programs: [Program; 3]) -> TestCluster {
    for (node, program) in HOSTS.into_iter().zip(programs) {
        run(&net, node, program).await;
    }
    sleep(secs(2)).await;
    net
}

async fn deploy(net: &TestCluster, nodes: &[&str], program: Program) {
    for node in nodes {
        net.restart(node).await;
        run(net, node, program).await;
        sleep(millis(300)).await;
    }
}

/// Adds to a wallet, and returns its balance. The first wallets are the children.
async fn add(wallet: u64, cents: u64) -> u64 {
    let answer = match wallet {
        ..CHILDREN => V1::at(Global(format!("s/{wallet}"))).add(cents).await,
        _ => V1::of(wallet).add(cents).await,
    };
    answer.unwrap_or_else(|error| panic!("wallet {wallet}: {error}"))
}

fn add_slowly(wallet: u64, cents: u64) {
    match wallet {
        ..CHILDREN => V1::at(Global(format!("s/{wallet}")))
            .add_slowly(cents)
            .unwrap(),
        _ => V1::of(wallet).add_slowly(cents).unwrap(),
    }
}

async fn add_to_all(net: &TestCluster, cents: impl Fn(u64) -> u64) -> Vec<u64> {
    let all = (0..KEYS).map(|wallet| add(wallet, cents(wallet)));
    net.run_on("d", join_all(all)).await
}

/// Adds whole euros to all wallets during `steps`, with calls and with backlogs of casts, and checks
/// each answer.
async fn under_load(net: &TestCluster, steps: impl Future<Output = ()>) {
    let is_done = watch::Sender::new(false);
    let load = async |wallet: u64| {
        // The balances are above those for which the migrations panic.
        let mut cents = add(wallet, 10_000).await;
        while !*is_done.borrow() {
            (0..wallet % 4 * 3).for_each(|_| add_slowly(wallet, 100));
            cents += (wallet % 4 * 3 + 1) * 100;
            assert_eq!(add(wallet, 100).await, cents, "wallet {wallet}");
            sleep(millis(150)).await;
        }
    };
    let steps = async {
        steps.await;
        is_done.send_replace(true);
    };
    tokio::join!(net.run_on("d", join_all((0..KEYS).map(load))), steps);
}

fn count(net: &TestCluster, nodes: &[&str], kind: EventKind) -> u64 {
    nodes.iter().map(|node| events(net, node, kind)).sum()
}

/// Starts three old hosts, after a newer program has stored 50 cents in each wallet.
async fn old_hosts_with_new_states(net: TestCluster) -> TestCluster {
    let net = start(net, [Program::V3; 3]).await;
    add_to_all(&net, |_| 50).await;
    join_all(HOSTS.map(|node| net.restart(node))).await;
    start(net, [Program::V1; 3]).await
}

#[tokio::test(start_paused = true)]
async fn contract_c81_calls_and_casts_wait_for_the_one_node_that_knows_their_format() {
    let net = old_hosts_with_new_states(cluster(4).await).await;
    // The children fail to start, and then wait longer for their next attempts than a call does.
    sleep(secs(12)).await;
    net.start("e").await;
    run(&net, "e", Program::V3).await;
    net.run_on("d", async {
        (CHILDREN..KEYS).for_each(|it| add_slowly(it, 1));
    })
    .await;
    let expected = (0..KEYS).map(|it| 50 + u64::from(it >= CHILDREN));
    assert_eq!(add_to_all(&net, |_| 0).await, Vec::from_iter(expected));
    assert_eq!(count(&net, &HOSTS, EventKind::EntityFailed), 0);
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: several moves of all slots"]
async fn contract_c81_no_call_fails_when_old_hosts_get_the_items_of_a_crashed_new_one() {
    let net = start(cluster(4).await, [Program::V3; 3]).await;
    add_to_all(&net, |_| 50).await;
    deploy(&net, &["c"], Program::V1).await;
    net.start("e").await;
    run(&net, "e", Program::V1).await;
    net.kill("a");
    net.settle().await;
    under_load(&net, sleep(secs(14))).await;
    for kind in [EventKind::EntityFailed, EventKind::ChildFailed] {
        assert_eq!(count(&net, &["c", "e"], kind), 0);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: several moves of all slots"]
async fn a_slot_with_states_of_several_formats_moves_and_is_not_pulled_back() {
    let net = start(cluster(4).await, [Program::V1; 3]).await;
    let store = net.open_store("d").await.unwrap();
    // With this many keys, some of them share a slot.
    let keys = 1_000..1_120;
    let format = |key: u64| (key % 2) as u32;
    for key in keys.clone() {
        let state = json!({ "balance": 3, "tags": [], "notes": {} });
        put(&store, ("wallet", key), format(key), &state).await;
    }
    deploy(&net, &["a"], Program::V2).await;
    let read = || net.run_on("d", join_all(keys.clone().map(|key| add(key, 0))));
    let expected = Vec::from_iter(keys.clone().map(|key| [300, 3][format(key) as usize]));
    assert_eq!(read().await, expected);
    let locate = || {
        join_all(
            keys.clone()
                .skip(1)
                .step_by(2)
                .map(|it| async move { V1::of(it).locate().await.unwrap() }),
        )
    };
    let pids = net.run_on("d", locate()).await;
    sleep(secs(25)).await;
    assert_eq!(net.run_on("d", locate()).await, pids);
    assert_eq!(read().await, expected);
    assert_eq!(stored(&store, "wallet", 1_000).await.0, 0);
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: several moves of all slots"]
async fn contract_c81_movable_states_go_to_a_new_version_and_back() {
    let net = start(cluster(4).await, [Program::MovableV1; 3]).await;
    under_load(&net, async {
        deploy(&net, &HOSTS, Program::MovableV2).await;
        deploy(&net, &HOSTS, Program::MovableV1).await;
    })
    .await;
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: several moves of all slots"]
async fn a_movable_state_that_does_not_fit_the_old_format_stays_on_the_new_hosts() {
    let net = start(cluster(4).await, [Program::MovableV2; 3]).await;
    let cents = |wallet| [50, NO_DOWNGRADE, 100][wallet as usize % 3];
    let before = add_to_all(&net, cents).await;
    deploy(&net, &["a", "b"], Program::MovableV1).await;
    sleep(secs(15)).await;
    assert!(count(&net, &["a", "b"], EventKind::StateRefused) > 0);
    assert_eq!(add_to_all(&net, |_| 0).await, before);
}

#[tokio::test(start_paused = true)]
async fn a_movable_state_with_a_migration_that_panics_stays_on_the_old_hosts() {
    let net = start(cluster(4).await, [Program::MovableV1; 3]).await;
    let before = add_to_all(&net, |wallet| [NO_UPGRADE, 100][wallet as usize % 2]).await;
    deploy(&net, &["a", "b"], Program::MovableV2).await;
    assert!(count(&net, &["a", "b"], EventKind::StateRefused) > 0);
    assert_eq!(add_to_all(&net, |_| 0).await, before);
}

/// The node "a" always has the new version. The others change theirs at random.
#[test]
#[ignore = "takes long: runs 6 schedules"]
fn contract_c81_no_call_fails_in_random_deployments_with_one_new_node() {
    let schedule = async |seed| {
        let mut rng = StdRng::seed_from_u64(seed);
        let (old, new) = match seed % 3 {
            0 => (Program::V1, Program::V2),
            1 => (Program::V1, Program::V3),
            _ => (Program::MovableV1, Program::MovableV2),
        };
        let net = start(cluster_with_seed(4, seed).await, [new; 3]).await;
        net.set_delay(Duration::ZERO..=millis(rng.random_range(0..20)));
        add_to_all(&net, |wallet| wallet % 2 * 50).await;
        net.start("e").await;
        let steps = async {
            for _ in 0..6 {
                let node = ["b", "c", "e"][rng.random_range(0..3)];
                deploy(&net, &[node], if rng.random_bool(0.6) { old } else { new }).await;
                sleep(secs([0, 1, 11][rng.random_range(0..3)])).await;
            }
        };
        under_load(&net, steps).await;
    };
    for seed in seeds(0..6) {
        println!("seed {seed}");
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build().unwrap();
        runtime.block_on(schedule(seed));
    }
}
