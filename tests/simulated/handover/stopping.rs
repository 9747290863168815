//! A node stops while its servers have work.

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use noex::prelude::*;
use noex::supervisor::{ApplicationServer, SupervisorBuilder};
use noex_core::task;
use noex_testkit::quick_or_thorough;
use tokio::time::sleep;

use crate::cluster::{
    ALL_KINDS, CALLER, Cluster, ENTITIES, KEYS, assert_promise_kept, for_kinds, wait_for_casts,
};
use crate::counter::{ADD, READ, Then, Work};
use crate::history::{Key, Kind};
use crate::world::{Init, is_fragile, millis, next_id, secs, world};

/// Starts "a", which runs all of `KEYS` with the count 1,000, and then the host "b".
async fn counted_on_a(kind: Kind) -> Cluster {
    let cluster = Cluster::start(kind, &["a"]).await;
    cluster.call_all(&KEYS, Work { adds: 1_000, ..ADD }).await;
    cluster.join_as_host("b").await;
    cluster
}

async fn stop_with_a_backlog(kind: Kind) {
    let cluster = counted_on_a(kind).await;
    for _ in 0..120 {
        cluster.cast(CALLER, &KEYS, ADD.taking(millis(50)));
        cluster.cast("a", &KEYS, ADD.taking(millis(50)));
    }
    sleep(millis(100)).await;
    cluster.stop("a").await;
    cluster.assert_counts(&KEYS, 1_240).await;
}

#[test]
fn contract_c67_an_entity_keeps_its_state_and_its_backlog_when_its_node_stops() {
    for_kinds(&[Kind::Movable, Kind::Durable], stop_with_a_backlog);
}

#[test]
fn contract_c67_a_child_keeps_its_state_and_its_backlog_when_its_node_stops() {
    for_kinds(&[Kind::Child], stop_with_a_backlog);
}

#[test]
fn contract_c67_the_next_life_of_a_plain_entity_gets_the_rest_of_its_backlog() {
    for_kinds(&[Kind::Plain], async |kind| {
        let cluster = counted_on_a(kind).await;
        for _ in 0..300 {
            cluster.cast(CALLER, &[0], ADD.taking(millis(100)));
        }
        sleep(millis(50)).await;
        cluster.stop("a").await;
        let rest = cluster.counts(&[0]).await[0];
        assert_promise_kept();
        assert!((190..=210).contains(&rest), "{rest} are left after 10 s");
    });
}

#[test]
fn contract_c67_casts_that_wait_for_a_slow_init_survive_a_stop() {
    for_kinds(&[Kind::Durable, Kind::Movable], async |kind| {
        let cluster = Cluster::start(kind, &["a", "b", "c"]).await;
        let keys = Vec::from_iter(0..200);
        world(|world| world.init_time = secs(6));
        cluster.cast(CALLER, &keys, ADD);
        sleep(millis(100)).await;
        cluster.stop("a").await;
        cluster.assert_counts(&keys, 1).await;
    });
}

#[test]
fn contract_c67_casts_that_wait_for_a_hanging_init_survive_a_stop() {
    for_kinds(&ENTITIES, async |kind| {
        let cluster = Cluster::start(kind, &["a"]).await;
        world(|world| world.inits.insert(0, vec![Init::Hangs]));
        cluster.cast(CALLER, &[0; 10], ADD);
        sleep(millis(100)).await;
        cluster.join_as_host("b").await;
        cluster.stop("a").await;
        cluster.assert_counts(&[0], 10).await;
    });
}

#[test]
fn contract_c67_casts_to_the_name_of_a_moving_child_are_handled_in_order() {
    for_kinds(&[Kind::Child], async |kind| {
        let cluster = counted_on_a(kind).await;
        cluster.net.set_delay(millis(5)..=millis(30));
        let stop = async {
            cluster.cast(CALLER, &KEYS, ADD.taking(secs(1)));
            sleep(millis(200)).await;
            cluster.stop("a").await;
        };
        let from_caller = cluster.cast_steadily(CALLER, 200);
        let from_host = cluster.cast_steadily("b", 200);
        tokio::join!(stop, from_caller, from_host);
        cluster.assert_counts(&KEYS, 1_401).await;
    });
}

#[test]
fn contract_c67_a_stopping_node_finds_the_host_that_can_decode_its_states() {
    for_kinds(&[Kind::Movable, Kind::Child], async |kind| {
        let cluster = Cluster::start(kind, &["a"]).await;
        let keys = Vec::from_iter(if kind == Kind::Child { 0..6 } else { 0..40 });
        cluster.call_all(&keys, ADD).await;
        world(|world| world.old_nodes.extend(["b", "c", "d"].map(String::from)));
        for node in ["b", "c", "d", "e"] {
            cluster.join_as_host(node).await;
        }
        // Some are idle, and the others are in a handler with a cast behind it.
        let (idle, busy): (Vec<Key>, Vec<Key>) = keys.iter().partition(|key| *key % 4 < 2);
        cluster.call_all(&idle, ADD).await;
        cluster.cast(CALLER, &busy, READ.taking(secs(3)));
        cluster.cast(CALLER, &busy, ADD);
        sleep(millis(100)).await;
        cluster.stop("a").await;
        cluster.assert_counts(&keys, 2).await;
        let fragile = Vec::from_iter(keys.into_iter().filter(|key| is_fragile(*key)));
        assert_eq!(cluster.share_of("e", &fragile).await, fragile.len());
    });
}

/// An application that needs time for both of its hooks, and counts those that have finished.
struct Shop(Arc<AtomicU32>);

impl Application for Shop {
    async fn start(&mut self) -> Result<SupervisorBuilder, Box<dyn Error + Send + Sync>> {
        Ok(Supervisor::builder())
    }

    async fn prep_stop(&mut self) {
        sleep(millis(500)).await;
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    async fn stop(&mut self) {
        sleep(secs(1)).await;
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[test]
fn contract_c67_a_handler_that_hangs_at_a_stop_loses_only_its_message_and_its_state() {
    for_kinds(&ALL_KINDS, async |kind| {
        let cluster = counted_on_a(kind).await;
        let hooks = Arc::new(AtomicU32::new(0));
        let start = async { ApplicationServer::start(Shop(Arc::clone(&hooks))).await };
        cluster.net.run_on("a", start).await.unwrap();
        cluster.cast(CALLER, &[0], ADD.then(Then::Hang));
        for _ in 0..10 {
            cluster.cast(CALLER, &KEYS, ADD);
        }
        sleep(millis(100)).await;
        cluster.stop("a").await;
        assert_eq!(hooks.load(Ordering::Relaxed), 2, "finished hooks");
        let expected = match kind {
            Kind::Plain => [10, 0],
            Kind::Movable | Kind::Child => [10, 1_010],
            Kind::Durable => [1_010, 1_010],
        };
        let counts = cluster.counts(&[0, 1]).await;
        assert_promise_kept();
        assert_eq!(counts, expected);
    });
}

#[test]
fn contract_c67_a_frozen_bystander_only_delays_a_stop() {
    let kinds = quick_or_thorough(&[Kind::Durable][..], &ALL_KINDS);
    for_kinds(kinds, async |kind| {
        let cluster = Cluster::start(kind, &["a", "b", "c", "d"]).await;
        cluster.join("y").await;
        // A host of durable entities would lose its lease after 3 s.
        let host_time = secs(if kind == Kind::Durable { 2 } else { 4 });
        for (stopping, frozen, time) in [("a", "y", secs(4)), ("b", "c", host_time)] {
            let stop = async {
                sleep(millis(105)).await;
                cluster.freeze(frozen, time);
                cluster.stop(stopping).await;
            };
            let from_frozen = cluster.cast_steadily(frozen, 30);
            let from_caller = cluster.cast_steadily(CALLER, 80);
            tokio::join!(stop, from_frozen, from_caller);
        }
        wait_for_casts().await;
        cluster.call_all(&KEYS, READ).await;
        assert_promise_kept();
    });
}

#[test]
fn a_task_that_casts_until_its_node_has_ended_loses_and_reorders_nothing() {
    for_kinds(&[Kind::Movable, Kind::Durable], async |kind| {
        let cluster = Cluster::start(kind, &["a", "b", "c"]).await;
        cluster.call_all(&KEYS, ADD).await;
        let stop = async |(node, wait): (&str, u64)| {
            let sender = task::spawn(cluster.net.node(node).local(), async move {
                let sender = next_id();
                while KEYS
                    .iter()
                    .all(|key| kind.of(*key).try_cast(sender, ADD).is_ok())
                {
                    sleep(millis(1)).await;
                }
            });
            sleep(millis(wait)).await;
            cluster.stop(node).await;
            sender.abort();
        };
        tokio::join!(stop(("a", 10)), stop(("b", 30)), stop(("c", 50)));
        cluster.join_as_host("d").await;
        cluster.counts(&KEYS).await;
        assert_promise_kept();
    });
}

#[test]
fn contract_c67_a_frozen_host_that_appears_during_a_stop_costs_no_state() {
    for appears_at in [5, 9, 10, 100] {
        for_kinds(&[Kind::Movable, Kind::Child], async |kind| {
            let cluster = Cluster::start(kind, &["a"]).await;
            cluster.call_all(&KEYS, ADD).await;
            cluster.join("b").await;
            // The node waits for these calls after its handover, which finds no other host.
            let first_call = cluster.call_all(&[0], ADD.taking(secs(2)));
            let last_call = cluster.call_all(&[1], ADD.taking(secs(3)));
            let stop = async {
                sleep(millis(10)).await;
                cluster.stop("a").await;
            };
            let appear = async {
                sleep(millis(appears_at)).await;
                cluster.host("b").await;
                sleep(millis(20)).await;
                cluster.freeze("b", secs(4));
            };
            cluster.net.set_detection_time(secs(15));
            tokio::join!(first_call, last_call, stop, appear);
            assert_eq!(cluster.counts(&KEYS).await, [2, 2, 1, 1, 1, 1]);
        });
    }
}
