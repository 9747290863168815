//! The clients of many nodes come back to a slow room at once.

use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::testing::cluster;
use noex_testkit::quick_or_thorough;
use tokio::time::sleep;

use crate::support::{Door, Event, Room, RoomClient, SECOND, host, join, with_hosts};

/// Restarts a room with these clients on each of its nodes. Returns the largest number of snapshots
/// for which a call has waited.
async fn longest_wait(nodes: usize, clients: u32, snapshot: Duration, start: Duration) -> u64 {
    let net = cluster(0).await;
    let names = Vec::from_iter((0..nodes).map(|number| format!("n{number}")));
    for name in &names {
        net.start(name).await;
    }
    host(&net, "n0").await;
    net.settle().await;
    let _current = net.node("n0").enter();
    let room = Room::of(1_u32);

    let mut readers = Vec::new();
    for name in &names {
        let joining = join_all((0..clients).map(|user| join(1, user)));
        for mut events in net.run_on(name, joining).await {
            let read = async move { events.recv().await };
            readers.push(noex_core::task::spawn(net.node(name).local(), read));
        }
    }
    room.set_door(Door::Takes(snapshot)).await.unwrap();
    room.set_start_time(start).await.unwrap();
    room.stop().await.unwrap();

    let mut longest = 0;
    let calls = async {
        let mut before = 0;
        loop {
            let after = room.snapshots().timeout(3_600 * SECOND).await.unwrap();
            longest = longest.max(after - before);
            before = after;
            sleep(Duration::from_millis(1)).await;
        }
    };
    let items = tokio::select! {
        items = join_all(readers) => items,
        never = calls => never,
    };
    for item in items {
        assert_eq!(item.unwrap(), Ok(Some(Event::Snapshot(0))));
    }
    longest
}

#[tokio::test(start_paused = true)]
async fn contract_c90_a_call_waits_for_eight_snapshots_of_each_node_at_any_speed() {
    let millis = Duration::from_millis;
    let clients = quick_or_thorough(30, 150);
    for (nodes, clients, snapshot, start) in [
        (4, clients, millis(50), Duration::ZERO),
        (4, clients, millis(250), Duration::ZERO),
        (4, clients, millis(50), 10 * SECOND),
        (
            quick_or_thorough(8, 12),
            clients,
            millis(20),
            Duration::ZERO,
        ),
        // Eight snapshots for each node would take longer than a reconnect waits.
        (6, 10, 3 * SECOND, Duration::ZERO),
        (quick_or_thorough(8, 30), 10, SECOND, Duration::ZERO),
    ] {
        let waited = longest_wait(nodes, clients, snapshot, start).await;
        assert!(waited <= 8 * nodes as u64, "{waited} at {snapshot:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn clients_that_wait_for_a_turn_learn_why_the_room_does_not_start() {
    let net = with_hosts(&[], 0).await;
    let _current = net.node("a").enter();
    let joining = (0..20).map(|user| Room::of(1_u32).join(user).into_future());
    for joined in join_all(joining).await {
        assert_eq!(joined.err(), Some(CallError::NoHost));
    }
}
