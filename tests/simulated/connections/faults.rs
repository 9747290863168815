//! Crashes, outages and lost sessions, one at a time.

use futures_util::future::join_all;
use noex::prelude::*;
use noex::testing::TestCluster;
use tokio::time::{Instant, sleep, timeout};

use crate::support::{Event, Room, RoomClient, SECOND, count, is_silent, join, next, with_hosts};

#[tokio::test(start_paused = true)]
async fn contract_c90_a_crash_disturbs_only_the_rooms_and_the_clients_of_its_node() {
    let net = with_hosts(&["b", "c"], 0).await;
    let _current = net.node("a").enter();
    let lost = net.node("c").local().creation();
    let mut clients = Vec::new();
    for number in 0..12 {
        let pid = Room::of(number).locate().await.unwrap().pid();
        let on_lost_node = net.run_on("c", join(number, 2)).await;
        clients.push((
            number,
            pid.creation() == lost,
            join(number, 1).await,
            on_lost_node,
        ));
    }
    let moved = clients.iter().filter(|(_, moves, ..)| *moves).count();
    assert!((1..12).contains(&moved));

    net.kill("c");
    join_all(clients.iter_mut().map(async |(number, moves, events, _)| {
        let room = Room::of(*number);
        if *moves {
            assert_eq!(next(events).await, Event::Snapshot(0));
        }
        sleep(20 * SECOND).await;
        room.add(1, 0).await.unwrap();
        assert_eq!(next(events).await, count(1));
        assert_eq!(room.listed().await.unwrap(), [1]);
    }))
    .await;
}

#[tokio::test(start_paused = true)]
async fn contract_c90_recv_fails_after_a_minute_without_a_host() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let mut events = join(1, 1).await;
    net.kill("b");
    let began = Instant::now();
    assert!(events.recv().await.is_err());
    assert!((59 * SECOND..62 * SECOND).contains(&began.elapsed()));
    assert_eq!(events.recv().await, Ok(None));
}

/// Returns the receiver that a first connection to room 1 starts on "a".
async fn start_receiver(net: &TestCluster) -> Pid {
    Room::of(1_u32).listed().await.unwrap();
    drop(join(1, 0).await);
    sleep(SECOND).await;
    *net.node("a").local().processes().last().unwrap()
}

#[tokio::test(start_paused = true)]
async fn contract_c90_a_session_that_is_lost_before_the_mark_is_handled_hides_no_value() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let receiver = start_receiver(&net).await;
    let room = Room::of(1_u32);
    let [a, b] = ["a", "b"].map(|name| net.node(name).local().clone());

    a.suspend(receiver);
    let (mut events, ()) = tokio::join!(join(1, 1), async {
        sleep(SECOND / 4).await;
        a.session_lost(b.creation());
        b.session_lost(a.creation());
        net.run_on("b", room.add(1, 0)).await.unwrap();
        a.resume(receiver);
    });
    // Later, the room would end as idle, which also causes a snapshot.
    assert_eq!(
        timeout(SECOND, next(&mut events)).await,
        Ok(Event::Snapshot(1))
    );
    assert_eq!(room.listed().await.unwrap(), [1]);
}

#[tokio::test(start_paused = true)]
async fn contract_c90_a_value_that_is_lost_on_its_way_is_followed_by_a_snapshot() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let receiver = start_receiver(&net).await;
    let mut events = join(1, 1).await;
    let a = net.node("a").local().clone();

    a.suspend(receiver);
    Room::of(1_u32).add(2, 0).await.unwrap();
    sleep(SECOND).await;
    let process = a.find::<()>(receiver).unwrap();
    assert!(process.mailbox().take_first(|_| true).is_some());
    a.resume(receiver);
    assert_eq!(next(&mut events).await, Event::Snapshot(2));
}

#[tokio::test(start_paused = true)]
async fn contract_c90_a_request_is_repeated_while_its_mark_is_missing() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let receiver = start_receiver(&net).await;
    let a = net.node("a").local().clone();

    a.suspend(receiver);
    let (mut events, ()) = tokio::join!(join(1, 1), async {
        sleep(SECOND / 4).await;
        let process = a.find::<()>(receiver).unwrap();
        assert!(process.mailbox().take_first(|_| true).is_some());
        a.resume(receiver);
    });
    Room::of(1_u32).add(1, 0).await.unwrap();
    assert_eq!(next(&mut events).await, count(1));
    assert!(is_silent(&mut events).await);
}
