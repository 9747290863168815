//! A node joins, and gets its share.
//!
//! Slots with few keys move first. So these tests run a key in each slot, which makes sure that
//! slots with running keys move.

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use crate::cluster::{CALLER, Cluster, SLOTS, assert_promise_kept, for_kinds};
use crate::counter::{ADD, READ, Then};
use crate::history::{Key, Kind};
use crate::world::{is_fragile, millis, secs, world};

/// The first key of a second set of keys.
const NEW: Key = 1_000_000;

/// Lets "b" join "a", and checks that only the states of fragile keys stay.
async fn join_with_states_that_can_not_move(kind: Kind) {
    let cluster = Cluster::start(kind, &["a"]).await;
    let keys = match kind {
        Kind::Child => Vec::from_iter(0..6),
        Kind::Plain | Kind::Movable | Kind::Durable => cluster.key_of_each_slot(0),
    };
    cluster.call_all(&keys, ADD).await;
    // Half of the keys are in a handler when they are asked to move, and have a cast behind it.
    let (idle, busy): (Vec<Key>, Vec<Key>) = keys.iter().partition(|key| *key % 4 < 2);
    cluster.cast(CALLER, &idle, ADD);
    cluster.cast(CALLER, &busy, ADD.taking(secs(45)));
    cluster.cast(CALLER, &busy, READ);
    cluster.join_as_host("b").await;
    sleep(secs(60)).await;
    cluster.assert_counts(&keys, 2).await;
    let (fragile, others): (Vec<Key>, Vec<Key>) = keys.iter().partition(|key| is_fragile(**key));
    assert_eq!(cluster.share_of("a", &fragile).await, fragile.len());
    assert!(
        cluster.share_of("b", &others).await > 0,
        "nothing has moved"
    );
}

#[test]
fn contract_c67_a_state_stays_if_the_node_that_joins_can_not_decode_it() {
    for_kinds(&[Kind::Movable, Kind::Child], async |kind| {
        world(|world| world.old_nodes.insert("b".into()));
        join_with_states_that_can_not_move(kind).await;
    });
}

#[test]
fn contract_c67_a_state_that_can_not_be_encoded_stays_when_a_node_joins() {
    for_kinds(&[Kind::Movable, Kind::Child], async |kind| {
        world(|world| world.is_encoding_broken = true);
        join_with_states_that_can_not_move(kind).await;
    });
}

#[test]
fn contract_c67_idle_keys_answer_while_a_durable_entity_of_their_moving_slot_is_busy() {
    for_kinds(&[Kind::Durable], async |kind| {
        let cluster = Cluster::start(kind, &["a"]).await;
        let busy = cluster.key_of_each_slot(0);
        let idle = cluster.key_of_each_slot(NEW);
        // Two of three slots have keys, so some of these must move.
        let busy = &busy[..SLOTS * 2 / 3];
        let idle = &idle[..SLOTS * 2 / 3];
        cluster.call_all(idle, ADD).await;
        cluster.cast(CALLER, busy, ADD.taking(secs(60)));
        cluster.join_as_host("b").await;
        let probes = Vec::from_iter(idle.iter().copied().step_by(16));
        for _ in 0..25 {
            sleep(secs(2)).await;
            let calls = probes.iter().map(|key| cluster.call(CALLER, *key, READ));
            let errors = join_all(calls).await.into_iter().filter_map(Result::err);
            assert_eq!(Vec::from_iter(errors), []);
        }
        assert!(cluster.share_of("b", &probes).await > 0, "none has moved");
        cluster.assert_counts(busy, 1).await;
    });
}

#[test]
fn contract_c67_a_third_host_gets_a_third_of_the_new_keys_while_the_old_ones_stay() {
    for_kinds(&[Kind::Plain], async |kind| {
        let cluster = Cluster::start(kind, &["a", "b"]).await;
        let old = cluster.key_of_each_slot(0);
        let new = cluster.key_of_each_slot(NEW);
        cluster.call_all(&old, ADD).await;
        cluster.join_as_host("c").await;
        sleep(secs(45)).await;
        let share = cluster.share_of("c", &new).await;
        assert!((310..=370).contains(&share), "{share} of {SLOTS} new keys");
        cluster.assert_counts(&old, 1).await;
    });
}

#[test]
fn contract_c67_a_host_gets_its_share_while_another_one_crashes_every_ten_seconds() {
    for_kinds(&[Kind::Movable], async |kind| {
        let cluster = Cluster::start(kind, &["a", "b"]).await;
        for round in 0..6 {
            cluster.net.kill("b");
            sleep(millis(500)).await;
            cluster.join_as_host("b").await;
            if round == 1 {
                cluster.join_as_host("c").await;
            }
            sleep(millis(9_500)).await;
        }
        let share = cluster.share_of("c", &cluster.key_of_each_slot(0)).await;
        assert!((310..=540).contains(&share), "{share} of {SLOTS} keys");
    });
}

#[test]
fn contract_c67_a_plain_entity_survives_the_crash_of_the_node_that_got_its_slot() {
    for_kinds(&[Kind::Plain], async |kind| {
        let cluster = Cluster::start(kind, &["a"]).await;
        let keys = cluster.key_of_each_slot(0);
        cluster.call_all(&keys, ADD).await;
        cluster.join_as_host("b").await;
        sleep(secs(45)).await;
        let moved = cluster.share_of("b", &Vec::from_iter(NEW..NEW + 50)).await;
        assert!(moved > 0, "no slot has moved");
        cluster.net.kill("b");
        sleep(secs(15)).await;
        // The keys that ran on "b" are lost with it.
        world(|world| world.history.retain(|entry| entry.target.key < NEW));
        cluster.cast(CALLER, &keys, ADD);
        assert_eq!(cluster.counts(&keys).await, [2; SLOTS]);
        assert_promise_kept();
    });
}

#[test]
fn a_resident_knows_when_it_calls_itself() {
    for_kinds(&[Kind::Plain], async |kind| {
        let cluster = Cluster::start(kind, &["a"]).await;
        let keys = cluster.key_of_each_slot(0);
        cluster.call_all(&keys, ADD).await;
        cluster.join_as_host("b").await;
        sleep(secs(20)).await;
        let began = Instant::now();
        for key in &keys[..20] {
            cluster
                .call_all(&[*key], READ.then(Then::Call(kind.of(*key))))
                .await;
        }
        assert!(began.elapsed() < secs(1), "{:?}", began.elapsed());
    });
}
