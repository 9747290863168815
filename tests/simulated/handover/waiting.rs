//! Casts wait for a host or for room, however long that takes.

use noex::prelude::*;
use tokio::time::{Instant, sleep};

use crate::cluster::{
    ALL_KINDS, CALLER, Cluster, ENTITIES, KEYS, assert_promise_kept, for_kinds, wait_for_casts,
};
use crate::counter::{ADD, Plain, READ, Then, Work};
use crate::history::Kind;
use crate::world::{Init, millis, next_id, secs, world};

#[test]
fn contract_c67_no_cast_is_lost_while_the_only_host_restarts() {
    for_kinds(&ENTITIES, async |kind| {
        let cluster = Cluster::start(kind, &["a"]).await;
        let restart = async {
            sleep(secs(1)).await;
            cluster.stop("a").await;
            sleep(secs(1)).await;
            cluster.join_as_host("a").await;
        };
        let send = async {
            for _ in 0..620 {
                cluster.cast(CALLER, &[0], ADD.taking(millis(20)));
                sleep(millis(5)).await;
            }
        };
        tokio::join!(restart, send);
        let count = cluster.counts(&[0]).await[0];
        assert_promise_kept();
        assert!(kind == Kind::Plain || count == 620, "{count}");
    });
}

async fn restart_the_only_host_with_a_backlog(kind: Kind) {
    let cluster = Cluster::start(kind, &["a"]).await;
    cluster.call_all(&KEYS, ADD).await;
    // This is more than the host can handle before it ends.
    for _ in 0..60 {
        cluster.cast(CALLER, &KEYS, ADD.taking(millis(500)));
    }
    sleep(millis(100)).await;
    cluster.stop("a").await;
    cluster.cast(CALLER, &KEYS, ADD);
    sleep(secs(90)).await;
    cluster.join_as_host("a").await;
    cluster.assert_counts(&KEYS, 62).await;
}

#[test]
fn contract_c67_a_caller_keeps_states_and_mailboxes_while_the_only_host_restarts() {
    let kinds = [Kind::Movable, Kind::Durable];
    for_kinds(&kinds, restart_the_only_host_with_a_backlog);
}

#[test]
fn contract_c67_a_caller_keeps_children_while_their_only_host_restarts() {
    for_kinds(&[Kind::Child], restart_the_only_host_with_a_backlog);
}

#[test]
fn contract_c67_casts_wait_at_the_entity_limit() {
    for_kinds(&[Kind::Plain], async |kind| {
        let cluster = Cluster::empty(kind, 1).await;
        cluster.join(CALLER).await;
        cluster.join("a").await;
        let host = Plain::host(()).limit(2).start();
        cluster.net.run_on("a", host).await.unwrap();
        cluster.call_all(&[0, 1], ADD).await;
        cluster.cast(CALLER, &[2; 10], ADD);
        let refused = cluster.call(CALLER, 3, ADD).await;
        assert_eq!(refused, Err(CallError::TooManyEntities));
        sleep(secs(90)).await;
        assert_eq!(world(|world| world.open_casts.len()), 10);
        cluster.cast(CALLER, &[0], READ.then(Then::Stop));
        cluster.assert_counts(&[2], 10).await;
    });
}

#[test]
fn contract_c67_casts_that_wait_for_a_busy_receiver_outlive_their_sender() {
    for_kinds(&ALL_KINDS, async |kind| {
        let cluster = Cluster::start(kind, &["a"]).await;
        cluster.join("y").await;
        cluster.cast(CALLER, &[0], READ.taking(secs(40)));
        sleep(millis(100)).await;
        // Casts that find no room fail with `Full`, and do not count.
        let padding = 64 * 1_024;
        for _ in 0..10 {
            cluster.cast("y", &[0; 10], Work { padding, ..ADD });
            sleep(millis(10)).await;
        }
        let accepted = world(|world| world.open_casts.len()) as u64;
        assert!(accepted >= 10, "{accepted}");
        cluster.stop("y").await;
        cluster.assert_counts(&[0], accepted).await;
    });
}

#[test]
fn contract_c67_casts_that_wait_for_the_next_host_outlive_their_sender() {
    for_kinds(&ENTITIES, async |kind| {
        let cluster = Cluster::start(kind, &["a"]).await;
        cluster.join("y").await;
        cluster.stop("a").await;
        cluster.cast_steadily("y", 10).await;
        cluster.stop("y").await;
        cluster.join_as_host("a").await;
        cluster.assert_counts(&KEYS, 10).await;
    });
}

#[test]
fn contract_c67_casts_of_a_durable_entity_wait_over_a_minute_for_a_host() {
    for_kinds(&[Kind::Durable], async |kind| {
        let cluster = Cluster::start(kind, &["a"]).await;
        let receiver = Kind::Movable.of(0);
        let forward = ADD.then(Then::Cast(receiver));
        cluster.cast(CALLER, &[0; 10], forward);
        sleep(secs(90)).await;
        cluster.join("b").await;
        cluster.net.run_on("b", receiver.kind.host()).await;
        wait_for_casts().await;
        cluster.assert_counts(&[0], 10).await;
        let read = receiver.call(next_id(), READ, secs(5));
        assert_eq!(cluster.net.run_on("b", read).await.unwrap().count, 10);
    });
}

#[test]
fn contract_c67_many_kept_states_reach_the_next_host_over_slow_links() {
    for_kinds(&[Kind::Movable], async |kind| {
        let cluster = Cluster::start(kind, &["a"]).await;
        let keys = Vec::from_iter(0..2_000);
        cluster.call_all(&keys, ADD).await;
        cluster.net.set_delay(millis(5)..=millis(50));
        cluster.stop("a").await;
        cluster.join_as_host("a").await;
        let began = Instant::now();
        cluster.assert_counts(&keys, 1).await;
        assert!(began.elapsed() < secs(3), "{:?}", began.elapsed());
    });
}

#[test]
fn a_child_that_never_starts_leaves_room_for_the_messages_of_the_others() {
    for_kinds(&[Kind::Child], async |kind| {
        let cluster = Cluster::start(kind, &["a"]).await;
        world(|world| world.inits.insert(0, vec![Init::Hangs]));
        cluster.cast("a", &[0, 1], READ.then(Then::Panic));
        sleep(millis(20)).await;
        // Both children are in their restart delay, so the caller holds these messages.
        let padding = 64 * 1_024;
        cluster.cast(CALLER, &[0; 200], Work { padding, ..ADD });
        assert!(world(|world| world.open_casts.len()) < 200);
        assert_eq!(cluster.call(CALLER, 1, ADD).await.unwrap().count, 1);
    });
}

#[test]
fn a_caller_keeps_the_states_when_two_hosts_stop_together() {
    for_kinds(&[Kind::Movable, Kind::Child], async |kind| {
        let cluster = Cluster::start(kind, &["a", "b"]).await;
        cluster.call_all(&KEYS, ADD).await;
        cluster.cast(CALLER, &KEYS, ADD.taking(millis(300)));
        tokio::join!(cluster.stop("a"), async {
            sleep(millis(50)).await;
            cluster.stop("b").await;
        });
        cluster.join_as_host("c").await;
        sleep(secs(2)).await;
        cluster.assert_counts(&KEYS, 2).await;
    });
}
