//! Handlers that refuse, fail or are slow, readers that stall, floods and herds.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use noex::prelude::*;
use noex_core::EventKind;
use noex_testkit::quick_or_thorough;
use tokio::time::{Instant, sleep, timeout};

use crate::support::{
    Door, Event, Room, RoomClient, SECOND, connections_on, count, is_silent, join, next, with_hosts,
};

const MIB: usize = 1 << 20;

#[tokio::test(start_paused = true)]
async fn contract_c90_a_refusal_fails_a_new_connection_and_ends_an_old_one() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let room = Room::of(1_u32);
    let mut events = join(1, 1).await;
    room.set_door(Door::Refuses).await.unwrap();
    assert_eq!(room.join(2).await.unwrap().unwrap_err(), "2 is banned");
    assert_eq!(room.listed().await.unwrap(), [1]);

    room.stop().await.unwrap();
    assert_eq!(events.recv().await, Ok(None));
}

#[tokio::test(start_paused = true)]
async fn contract_c90_a_handler_that_panics_does_not_restart_its_room_for_ever() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let room = Room::of(1_u32);
    let mut events = join(1, 1).await;
    room.set_door(Door::Panics).await.unwrap();

    let began = Instant::now();
    for error in [
        room.join(2).await.unwrap_err(),
        events.recv().await.unwrap_err(),
    ] {
        assert!(
            matches!(error, CallError::Exited(ExitReason::Panic(_))),
            "{error}"
        );
    }
    assert!(began.elapsed() < SECOND);
}

#[tokio::test(start_paused = true)]
async fn contract_c90_a_client_that_gives_up_on_a_slow_handler_is_not_listed() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let room = Room::of(1_u32);
    room.set_door(Door::Takes(8 * SECOND)).await.unwrap();
    assert_eq!(
        room.join(1).timeout(SECOND).await.err(),
        Some(CallError::Timeout)
    );
    let _patient = join(1, 2).await;
    sleep(SECOND).await;
    assert_eq!(room.listed().await.unwrap(), [2]);
    assert_eq!(connections_on(&net, "b"), 1);
}

#[tokio::test(start_paused = true)]
async fn contract_c90_too_large_a_value_becomes_a_snapshot_and_too_large_a_snapshot_an_error() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let size = net.node("b").local().router().message_size_max() + 1;
    let room = Room::of(1_u32);
    let mut events = join(1, 1).await;
    sleep(SECOND).await;
    room.add(1, size).await.unwrap();
    assert_eq!(next(&mut events).await, Event::Snapshot(1));
    // If `#[presence]` ran for that, it could push the same value again.
    sleep(SECOND).await;
    assert_eq!(room.lists().await.unwrap(), [[1]]);

    let mut other = join(1, 3).await;
    room.whisper(3, size).await.unwrap();
    assert_eq!(next(&mut other).await, Event::Snapshot(1));
    assert!(is_silent(&mut events).await);
    drop(other);

    room.set_door(Door::Returns(size)).await.unwrap();
    let error = room.join(2).await.unwrap_err().to_string();
    assert!(error.contains("is over the limit"), "{error}");
    sleep(SECOND).await;
    assert_eq!(room.listed().await.unwrap(), [1]);
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_or_a_value_that_only_fits_on_its_own_node_is_logged() {
    let net = noex::testing::node().await;
    Room::host(()).await.unwrap();
    let node = net.node("a").local().clone();
    let room = Room::of(1_u32);
    drop(join(1, 1).await);
    assert_eq!(node.event_count(EventKind::BadMessage), 0);

    let size = node.router().message_size_max() + 1;
    room.set_door(Door::Returns(size)).await.unwrap();
    drop(room.join(2).await.unwrap().unwrap());
    assert_eq!(node.event_count(EventKind::BadMessage), 1);

    room.set_door(Door::Open).await.unwrap();
    let _client = join(1, 3).await;
    room.add(1, size).await.unwrap();
    assert_eq!(node.event_count(EventKind::BadMessage), 2);
}

#[tokio::test(start_paused = true)]
async fn a_label_is_listed_until_the_last_of_its_many_clients_has_left() {
    let _net = noex::testing::node().await;
    Room::host(()).await.unwrap();
    let room = Room::of(1_u32);
    let mut clients = Vec::new();
    for _ in 0..quick_or_thorough(100, 100_000) {
        clients.push(join(1, 7).await);
    }

    let last = clients.swap_remove(clients.len() / 2);
    drop(clients);
    assert_eq!(room.listed().await.unwrap(), [7]);
    drop(last);
    assert!(room.listed().await.unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn contract_c90_a_reader_that_stalls_harms_only_itself() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let mut paused = join(2, 1).await;
    Room::of(2_u32).add(3, 0).await.unwrap();

    let room = Room::of(1_u32);
    let mut stalled = join(1, 1).await;
    let mut reading = join(1, 2).await;
    for number in 1..=70 {
        room.add(1, MIB).await.unwrap();
        assert!(matches!(next(&mut reading).await, Event::Count(count, _) if count == number));
    }

    assert_eq!(room.listed().await.unwrap(), [2]);
    assert_eq!(next(&mut stalled).await, Event::Snapshot(70));
    for number in 1..=3 {
        assert_eq!(next(&mut paused).await, count(number));
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c90_a_flood_ends_with_a_snapshot_and_spares_a_quiet_room() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    for (name, loud, quiet) in [("a", 1_u32, 2_u32), ("b", 3, 4)] {
        let mut flooded = net.run_on(name, join(loud, 1)).await;
        let mut spared = net.run_on(name, join(quiet, 1)).await;
        let rooms = [Room::of(loud), Room::of(quiet)];
        let added = tokio::join!(rooms[0].add(1_200, 60_000), rooms[1].add(1, 0));
        assert_eq!(added, (Ok(1_200), Ok(1)));

        let mut expected = 1..;
        let last = loop {
            match next(&mut flooded).await {
                Event::Count(count, _) => assert_eq!(Some(count), expected.next()),
                other => break other,
            }
        };
        assert_eq!(last, Event::Snapshot(1_200));
        assert_eq!(next(&mut spared).await, count(1));
        assert!(is_silent(&mut spared).await);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c90_a_flood_between_nodes_spares_most_other_rooms() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let _flooded = join(0, 1).await;
    let mut quiet = join_all((1..=16).map(|room| join(room, 1))).await;
    sleep(SECOND).await;

    // The receivers take nothing, so the flood keeps all the credit that it gets.
    let a = net.node("a").local().clone();
    let mut receivers = a.processes();
    receivers.retain(|pid| a.process_summary(*pid).unwrap().server.is_none());
    for pid in &receivers {
        a.suspend(*pid);
    }
    let push = async {
        Room::of(0_u32).add(1_200, 60_000).await.unwrap();
        for room in 1..=16_u32 {
            Room::of(room).add(1, 60_000).await.unwrap();
        }
    };
    net.run_on("b", push).await;
    for pid in &receivers {
        a.resume(*pid);
    }

    let items = join_all(quiet.iter_mut().map(next)).await;
    let is_value = |item: &&Event| matches!(item, Event::Count(1, _));
    assert!(items.iter().filter(is_value).count() >= 12);
}

#[tokio::test(start_paused = true)]
async fn contract_c90_other_calls_pass_a_herd() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let room = Room::of(1_u32);
    room.set_door(Door::Takes(Duration::from_millis(1)))
        .await
        .unwrap();
    let clients = quick_or_thorough(500, 10_000);

    let calls = async {
        loop {
            sleep(SECOND / 20).await;
            timeout(SECOND / 10, room.add(0, 0)).await.unwrap().unwrap();
        }
    };
    let herd = tokio::select! {
        herd = join_all((0..clients).map(|user| join(1, user))) => herd,
        never = calls => never,
    };
    assert_eq!(connections_on(&net, "b"), herd.len());
}

#[tokio::test(start_paused = true)]
async fn clients_that_stop_polling_during_a_reconnect_delay_no_others() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let room = Room::of(1_u32);
    let mut clients = join_all((0..20).map(|user| join(1, user))).await;
    room.set_door(Door::Takes(SECOND)).await.unwrap();
    room.stop().await.unwrap();
    for events in &mut clients {
        assert!(timeout(SECOND / 10, events.recv()).await.is_err());
    }
    drop(join(1, 20).await);
}

#[tokio::test(start_paused = true)]
async fn a_room_that_keeps_failing_is_asked_less_and_less_often() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let mut events = join(1, 1).await;
    let mut pause = Duration::ZERO;
    for _ in 0..10 {
        Room::of(1_u32).stop().await.unwrap();
        let began = Instant::now();
        next(&mut events).await;
        pause = began.elapsed();
    }
    assert!((2 * SECOND..3 * SECOND).contains(&pause), "{pause:?}");
}

#[tokio::test(start_paused = true)]
async fn requests_that_are_no_longer_polled_give_up_their_turns() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let mut parked = Vec::from_iter((0..20).map(|user| Room::of(1_u32).join(user).into_future()));
    for request in &mut parked {
        assert!(request.now_or_never().is_none());
    }
    drop(join(1, 20).await);
}

#[tokio::test(start_paused = true)]
async fn a_herd_that_takes_more_than_a_minute_loses_no_client() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let room = Room::of(1_u32);
    let mut clients = join_all((0..700).map(|user| join(1, user))).await;
    room.set_door(Door::Takes(SECOND / 10)).await.unwrap();
    room.stop().await.unwrap();
    for snapshot in join_all(clients.iter_mut().map(next)).await {
        assert_eq!(snapshot, Event::Snapshot(0));
    }
}
