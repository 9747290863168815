//! All hosts are restarted, one after the other, under load.

use std::cell::Cell;

use futures_util::future::join_all;
use noex_testkit::{quick_or_thorough, seeds};
use tokio::time::sleep;

use crate::cluster::{
    ALL_KINDS, CALLER, Cluster, KEYS, SLOTS, assert_promise_kept, for_kinds, for_seeds,
    wait_for_casts,
};
use crate::counter::{ADD, READ};
use crate::history::{Key, Kind};
use crate::world::{millis, secs};

const HOSTS: [&str; 4] = ["a", "b", "c", "d"];

/// Restarts the hosts, while all other nodes call. Returns when the last one is a host again.
async fn restart_under_load(kind: Kind, seed: u64) -> Cluster {
    let cluster = Cluster::empty(kind, seed).await;
    cluster.net.set_delay(millis(1)..=millis(2 + seed % 5 * 5));
    cluster.fill(&HOSTS).await;
    let keys: Key = if kind == Kind::Child { 6 } else { 24 };
    for restarted in HOSTS {
        let is_done = Cell::new(false);
        let restart = async {
            sleep(millis(50)).await;
            cluster.stop(restarted).await;
            cluster.join_as_host(restarted).await;
            is_done.set(true);
        };
        let call = async |(node, first): (&str, Key)| {
            for key in (0..keys).cycle().skip(first as usize) {
                let result = cluster.call(node, key, ADD.taking(millis(20))).await;
                assert_eq!(result.err(), None, "a call from {node} to key {key}");
                if is_done.get() {
                    break;
                }
            }
        };
        let callers = HOSTS.map(|host| if host == restarted { CALLER } else { host });
        let callers = callers.into_iter().cycle().zip((0..keys).step_by(2));
        tokio::join!(restart, join_all(callers.map(call)));
    }
    assert_promise_kept();
    cluster
}

#[test]
fn contract_c67_the_last_node_of_a_rolling_restart_has_its_share_after_15_seconds() {
    for_kinds(&[Kind::Movable], async |kind| {
        let cluster = restart_under_load(kind, 0).await;
        sleep(secs(15)).await;
        let share = cluster.share_of("d", &cluster.key_of_each_slot(0)).await;
        assert!((230..=280).contains(&share), "{share} of {SLOTS} keys");
        assert_promise_kept();
    });
}

#[test]
#[ignore = "takes long: fifty deployments"]
fn contract_c67_fifty_rolling_restarts_fail_no_call() {
    for_seeds(seeds(0..50), async |seed| {
        restart_under_load(ALL_KINDS[seed as usize % 4], seed).await;
    });
}

#[test]
fn contract_c67_a_rolling_restart_loses_nothing_if_few_nodes_are_connected() {
    let kinds = quick_or_thorough(&[Kind::Movable][..], &ALL_KINDS);
    for_kinds(kinds, async |kind| {
        let cluster = Cluster::empty(kind, 1).await;
        cluster.net.set_observers(1);
        cluster.fill(&HOSTS[..3]).await;
        let callers = ["v", "w", "x", "y"];
        for node in callers {
            cluster.join(node).await;
        }
        for node in &HOSTS[..3] {
            let restart = async {
                cluster.cast(CALLER, &KEYS, ADD.taking(millis(600)));
                sleep(millis(50)).await;
                cluster.stop(node).await;
                cluster.join_as_host(node).await;
            };
            let casts = callers.map(|caller| cluster.cast_steadily(caller, 15));
            tokio::join!(restart, join_all(casts));
        }
        wait_for_casts().await;
        cluster.call_all(&KEYS, READ).await;
        assert_promise_kept();
    });
}
