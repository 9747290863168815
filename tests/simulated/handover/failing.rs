//! A handler or `init` fails. The mailbox goes to the next life.

use noex::prelude::*;
use tokio::time::{Instant, sleep};

use crate::cluster::{
    ALL_KINDS, CALLER, Cluster, ENTITIES, KEYS, assert_promise_kept, for_kinds, wait_for_casts,
};
use crate::counter::{ADD, Durable, Movable, Plain, READ, Then};
use crate::history::Kind;
use crate::world::{Init, millis, secs, world};

async fn panic_with_messages_behind_it(kind: Kind) {
    let cluster = Cluster::start(kind, &["a"]).await;
    cluster.cast(CALLER, &KEYS, ADD.taking(secs(1)).then(Then::Panic));
    sleep(millis(100)).await;
    for _ in 0..50 {
        cluster.cast(CALLER, &KEYS, ADD);
        cluster.cast("a", &KEYS, ADD);
    }
    let (remote, local) = tokio::join!(cluster.call(CALLER, 0, READ), cluster.call("a", 5, READ));
    cluster.assert_counts(&KEYS, 100).await;
    assert_eq!((remote.err(), local.err()), (None, None));
}

#[test]
fn contract_c67_the_next_life_of_an_entity_handles_the_messages_behind_a_panic() {
    for_kinds(&ENTITIES, panic_with_messages_behind_it);
}

#[test]
fn contract_c67_the_next_life_of_a_child_handles_the_messages_behind_a_panic() {
    for_kinds(&[Kind::Child], panic_with_messages_behind_it);
}

#[test]
fn contract_c67_casts_that_are_in_flight_during_a_panic_are_handled_in_order() {
    for_kinds(&ALL_KINDS, async |kind| {
        let cluster = Cluster::start(kind, &["a"]).await;
        cluster.net.set_delay(millis(20)..=millis(40));
        cluster.cast(CALLER, &KEYS, ADD.then(Then::Panic));
        cluster.cast_steadily(CALLER, 50).await;
        cluster.assert_counts(&KEYS, 50).await;
    });
}

#[test]
fn contract_c67_the_next_life_handles_the_mailbox_of_a_killed_server() {
    for_kinds(&ALL_KINDS, async |kind| {
        let cluster = Cluster::start(kind, &["a"]).await;
        let pid = cluster.call(CALLER, 0, READ).await.unwrap().pid;
        cluster.cast(CALLER, &[0], ADD.then(Then::Hang));
        cluster.cast(CALLER, &[0; 100], ADD);
        sleep(millis(100)).await;
        cluster.cast(CALLER, &[1], READ.then(Then::Kill(pid)));
        cluster.assert_counts(&[0], 100).await;
    });
}

#[test]
fn contract_c67_one_bad_message_a_minute_does_not_keep_a_child_from_its_callers() {
    for_kinds(&[Kind::Child], async |kind| {
        let cluster = Cluster::start(kind, &["a"]).await;
        for minute in 0..12 {
            let began = Instant::now();
            let failed = cluster.call(CALLER, 0, ADD.then(Then::Panic)).await;
            assert!(matches!(failed, Err(CallError::Exited(_))), "{failed:?}");
            sleep(millis(50)).await;
            cluster.call_all(&[0], ADD).await;
            let time = began.elapsed();
            assert!(time < secs(1), "away for {time:?} in minute {minute}");
            sleep(secs(60) - time).await;
        }
    });
}

#[test]
fn contract_c67_an_init_that_hangs_is_tried_again() {
    for_kinds(&ALL_KINDS, async |kind| {
        world(|world| world.inits.insert(0, vec![Init::Hangs; 2]));
        let began = Instant::now();
        let cluster = Cluster::empty(kind, 1).await;
        cluster.join(CALLER).await;
        cluster.join_as_host("a").await;
        sleep(secs(1)).await;
        cluster.cast(CALLER, &[0; 10], ADD);
        cluster.assert_counts(&[0], 10).await;
        let time = began.elapsed();
        assert!((secs(90)..secs(95)).contains(&time), "{time:?}");
    });
}

#[test]
fn contract_c67_an_entity_can_be_stopped_while_its_init_hangs() {
    for_kinds(&ENTITIES, async |kind| {
        let cluster = Cluster::start(kind, &["a"]).await;
        world(|world| world.inits.insert(0, vec![Init::Hangs]));
        cluster.cast(CALLER, &[0], READ);
        sleep(secs(1)).await;
        let stop = async {
            match kind {
                Kind::Plain => Plain::of(0).stop().await,
                Kind::Movable | Kind::Child => Movable::of(0).stop().await,
                Kind::Durable => Durable::of(0).stop().await,
            }
        };
        cluster.net.run_on(CALLER, Box::pin(stop)).await.unwrap();
        assert_eq!(cluster.call(CALLER, 0, ADD).await.unwrap().count, 1);
        wait_for_casts().await;
        assert_promise_kept();
    });
}

#[test]
fn contract_c67_casts_wait_while_init_fails_three_times() {
    for_kinds(&ALL_KINDS, async |kind| {
        let cluster = Cluster::start(kind, &["a"]).await;
        world(|world| {
            world
                .inits
                .extend(KEYS.map(|key| (key, vec![Init::Fails; 3])));
        });
        if kind == Kind::Child {
            // The children are already running.
            cluster.cast(CALLER, &KEYS, READ.then(Then::Panic));
            wait_for_casts().await;
        }
        tokio::join!(
            cluster.cast_steadily(CALLER, 10),
            cluster.cast_steadily("a", 10)
        );
        cluster.assert_counts(&KEYS, 20).await;
        assert!(world(|world| world.inits.values().all(Vec::is_empty)));
    });
}

#[test]
fn contract_c101_the_casts_of_a_child_wait_while_its_init_fails_fifteen_times() {
    for_kinds(&[Kind::Child], async |kind| {
        let cluster = Cluster::start(kind, &["a"]).await;
        world(|world| world.inits.insert(0, vec![Init::Fails; 15]));
        cluster.cast(CALLER, &[0], READ.taking(secs(1)).then(Then::Panic));
        // The local casts must not overtake the one that panics.
        sleep(secs(1) / 2).await;
        cluster.cast(CALLER, &[0; 10], ADD);
        cluster.cast("a", &[0; 10], ADD);
        sleep(secs(600)).await;
        cluster.assert_counts(&[0], 20).await;
        assert!(world(|world| world.inits.values().all(Vec::is_empty)));
    });
}

#[test]
fn a_replaced_child_passes_on_no_old_cast_and_blocks_no_new_one() {
    for_kinds(&[Kind::Child], async |kind| {
        let cluster = Cluster::start(kind, &["a", "b", "c"]).await;
        let places = cluster.call_all(&KEYS, READ).await;
        let node = &places[0].node;
        let mut keys = KEYS.iter().zip(&places);
        let sender = keys
            .find(|(_, answer)| answer.node != *node)
            .map(|(key, _)| *key)
            .unwrap();
        cluster.cast(CALLER, &[0], READ.taking(secs(60)));
        cluster
            .call_all(&[sender], READ.then(Then::Cast(kind.of(0))))
            .await;
        sleep(millis(100)).await;
        cluster.freeze(node, secs(15));
        sleep(secs(30)).await;
        // The new copy could have handled later casts of the sender by now.
        assert_eq!(cluster.call(node, 0, READ).await.unwrap().count, 0);

        cluster
            .call_all(&[sender], READ.then(Then::Cast(kind.of(0))))
            .await;
        wait_for_casts().await;
        assert_eq!(cluster.call(node, 0, READ).await.unwrap().count, 1);
    });
}
