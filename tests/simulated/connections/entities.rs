//! What connections mean for the life of an entity.

use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::testing::{cluster, node};
use tokio::time::{Instant, sleep, timeout};

use crate::support::{
    Event, Room, RoomClient, SECOND, connections_on, count, host, is_silent, join, next, with_hosts,
};

#[tokio::test(start_paused = true)]
async fn contract_c90_after_a_move_comes_a_snapshot_and_no_client_seems_to_leave() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let room = Room::of(1_u32);
    let mut ann = join(1, 1).await;
    let mut bob = join(1, 2).await;
    room.add(1, 0).await.unwrap();
    assert_eq!(
        [next(&mut ann).await, next(&mut bob).await],
        [count(1), count(1)]
    );
    sleep(SECOND).await;

    let deployment = async {
        net.start("c").await;
        host(&net, "c").await;
        net.stop("b").await;
    };
    let (first, second, ()) = tokio::join!(next(&mut ann), next(&mut bob), deployment);
    assert_eq!([first, second], [Event::Snapshot(1), Event::Snapshot(1)]);
    sleep(SECOND).await;
    drop(ann);
    sleep(SECOND).await;
    assert_eq!(
        room.lists().await.unwrap(),
        [vec![1, 2], vec![1, 2], vec![2]]
    );
}

#[tokio::test(start_paused = true)]
async fn presence_runs_each_second_while_the_list_keeps_changing() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let end = Instant::now() + Duration::from_millis(3_700);
    while Instant::now() < end {
        let _events = join(1, 1).await;
        sleep(SECOND / 10).await;
    }
    assert_eq!(Room::of(1_u32).lists().await.unwrap().len(), 3);
}

#[tokio::test(start_paused = true)]
async fn contract_c90_an_entity_is_only_idle_without_clients() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let events = join(1, 1).await;
    let pid = Room::of(1_u32).locate().await.unwrap().pid();
    sleep(35 * SECOND).await;
    assert!(net.node("b").local().is_alive(pid));
    drop(events);
    sleep(12 * SECOND).await;
    assert!(!net.node("b").local().is_alive(pid));
}

#[tokio::test(start_paused = true)]
async fn contract_c90_a_host_at_its_limit_keeps_the_entities_with_clients() {
    let _net = node().await;
    Room::host(()).limit(2).await.unwrap();
    let mut first = join(1, 1).await;
    let second = join(2, 1).await;

    let third = Room::of(3_u32).join(1).timeout(5 * SECOND).await;
    assert_eq!(third.err(), Some(CallError::TooManyEntities));
    drop(second);
    drop(join(3, 1).await);
    assert!(is_silent(&mut first).await);
    let lists = Room::of(2_u32).lists().await.unwrap();
    assert_eq!(lists, [vec![1], vec![]], "it has not seen its client leave");
}

#[tokio::test(start_paused = true)]
async fn contract_c90_rooms_with_clients_move_to_a_host_at_its_limit() {
    let net = cluster(3).await;
    let _current = net.node("a").enter();
    for name in ["b", "c"] {
        net.open_store(name).await.unwrap();
        net.run_on(name, Room::host(()).limit(12)).await.unwrap();
        net.run_on(name, Game::host(()).limit(12)).await.unwrap();
    }
    net.settle().await;
    let mut rooms = join_all((0..16).map(|number| join(number, 1))).await;
    let watch = async |number: u32| {
        let mut moves = Game::of(number).watch().await.unwrap();
        next(&mut moves).await;
        moves
    };
    let mut games = join_all((0..16).map(watch)).await;
    sleep(SECOND).await;

    let read_rooms = rooms.iter_mut().map(read_for_two_minutes);
    let read_games = games.iter_mut().map(read_for_two_minutes);
    tokio::join!(net.stop("b"), join_all(read_rooms), join_all(read_games));
    assert_eq!(connections_on(&net, "c"), 32);
}

async fn read_for_two_minutes<T: noex::Wire + Clone>(events: &mut noex::Connection<T>) {
    while let Ok(received) = timeout(120 * SECOND, events.recv()).await {
        assert!(received.unwrap().is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c90_neither_a_reconnect_nor_a_leave_creates_a_deleted_entity_again() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let room = Room::of(1_u32);
    // This client misses the deletion, so it reconnects.
    let mut reading = join(1, 1).await;
    room.stop().await.unwrap();
    let leaving = join(1, 2).await;
    room.delete().await.unwrap();
    drop(leaving);

    assert_eq!(reading.recv().await, Ok(None));
    assert!(room.join(1).if_exists().await.unwrap().is_none());
    sleep(SECOND).await;
    assert_eq!(room.listed().if_exists().await, Ok(None));
    assert_eq!(connections_on(&net, "b"), 0);
}

#[tokio::test(start_paused = true)]
async fn contract_c90_a_cast_with_if_exists_leaves_a_deleted_entity_deleted() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let room = Room::of(1_u32);
    let cast_from_everywhere = async || {
        for name in ["a", "b"] {
            let cast = noex::cast_wait(&room).deal().if_exists();
            net.run_on(name, cast).await.unwrap();
        }
        Room::of(2_u32).pass_on(1).await.unwrap();
        sleep(SECOND).await;
    };

    room.add(0, 0).await.unwrap();
    cast_from_everywhere().await;
    // It is stored, but does not run.
    room.stop().await.unwrap();
    cast_from_everywhere().await;
    assert_eq!(room.add(0, 0).await, Ok(6));

    room.delete().await.unwrap();
    cast_from_everywhere().await;
    assert_eq!(room.listed().if_exists().await, Ok(None));
}

#[tokio::test(start_paused = true)]
async fn contract_c90_no_client_sees_a_value_that_is_not_stored() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let mut events = join(1, 1).await;
    net.cut_store("b");
    assert!(Room::of(1_u32).add(1, 0).await.is_err());
    assert!(timeout(30 * SECOND, events.recv()).await.is_err());
    net.heal();

    let seen = next(&mut events).await;
    let stored = Room::of(1_u32).add(0, 0).await.unwrap();
    assert!(seen == Event::Snapshot(stored) || seen == count(stored));
}

#[derive(Serialize, Deserialize)]
struct Game(u32);

#[noex::server(entity, durable, protocol = "game")]
impl Game {
    const fn init(_number: u32) -> Self {
        Self(0)
    }

    #[connect(uncommitted)]
    const fn watch(&self) -> u32 {
        self.0
    }

    #[cast]
    fn last_move(&mut self, cx: &mut Context<Self>) {
        self.0 += 1;
        cx.push_all(&self.0);
        cx.close_all();
        cx.push_all(&u32::MAX);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c90_uncommitted_values_leave_at_once_but_a_close_waits() {
    let net = node().await;
    Game::host(()).await.unwrap();
    let game = Game::of(1_u32);
    let mut moves = game.watch().await.unwrap();
    assert_eq!(next(&mut moves).await, 0);

    net.cut_store("a");
    game.last_move().unwrap();
    assert_eq!(timeout(SECOND / 100, moves.recv()).await, Ok(Ok(Some(1))));
    assert!(is_silent(&mut moves).await);
    net.heal();
    assert_eq!(moves.recv().await, Ok(None));
}

#[derive(Serialize, Deserialize)]
struct Old(u32);

/// A version of [`New`] in which `watch` is a call.
#[noex::server(entity, movable, protocol = "board")]
impl Old {
    const fn init(_number: u32) -> Self {
        Self(0)
    }

    #[call]
    const fn watch(&mut self) {
        self.0 += 100;
    }
}

#[derive(Serialize, Deserialize)]
struct New(u32);

#[noex::server(entity, movable, protocol = "board")]
impl New {
    const fn init(_number: u32) -> Self {
        Self(0)
    }

    #[connect]
    const fn watch(&mut self) -> u32 {
        self.0 += 1;
        self.0
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c90_a_reconnect_waits_while_its_entity_is_on_an_older_version() {
    let net = cluster(4).await;
    let _current = net.node("a").enter();
    net.run_on("b", New::host(())).await.unwrap();
    let board = New::of(1_u32);
    let mut snapshots = board.watch().await.unwrap();
    assert_eq!(next(&mut snapshots).await, 1);

    net.run_on("c", Old::host(())).await.unwrap();
    net.stop("b").await;
    assert!(is_silent(&mut snapshots).await);
    assert!(board.watch().await.unwrap_err().is_not_understood());

    net.run_on("d", New::host(())).await.unwrap();
    net.stop("c").await;
    assert_eq!(next(&mut snapshots).await, 2);
}

struct Lobby(u32);

#[noex::server(entity)]
impl Lobby {
    const fn init(_number: u32) -> Self {
        Self(0)
    }

    #[connect]
    const fn watch(&self) -> u32 {
        self.0
    }

    #[cast]
    fn knock(&mut self, cx: &mut Context<Self>) {
        self.0 += 1;
        cx.push_all(&self.0);
    }
}

#[tokio::test(start_paused = true)]
async fn an_entity_without_a_stored_state_starts_again_for_its_clients_unless_they_ask_if_exists() {
    let _net = node().await;
    Lobby::host(()).await.unwrap();
    let lobby = Lobby::of(1_u32);
    noex::cast_wait(&lobby).knock().if_exists().await.unwrap();
    let mut creating = lobby.watch().await.unwrap();
    let mut careful = lobby.watch().if_exists().await.unwrap().unwrap();
    noex::cast_wait(&lobby).knock().if_exists().await.unwrap();
    lobby.stop().await.unwrap();

    for expected in [Ok(Some(0)), Ok(Some(1)), Err(CallError::NoProcess)] {
        assert_eq!(careful.recv().await, expected);
    }
    for expected in [0, 1, 0] {
        assert_eq!(next(&mut creating).await, expected);
    }
}

/// Keeps the items of a connection to room 1.
struct Mirror(Vec<Event>);

#[noex::server]
impl Mirror {
    async fn init(cx: &mut Context<Self>) -> Self {
        cx.attach(Room::of(1_u32).join(1).await.unwrap().unwrap());
        Self(Vec::new())
    }

    #[info]
    fn changed(&mut self, event: Result<Event, CallError>) {
        self.0.push(event.unwrap());
    }

    #[call]
    fn events(&self) -> Vec<Event> {
        self.0.clone()
    }
}

#[tokio::test(start_paused = true)]
async fn an_attached_connection_follows_a_restart_and_ends_with_its_server() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let mirror = Mirror::start(()).await.unwrap();
    let room = Room::of(1_u32);
    room.add(1, 0).await.unwrap();
    room.stop().await.unwrap();
    sleep(SECOND).await;
    let expected = [Event::Snapshot(0), count(1), Event::Snapshot(1)];
    assert_eq!(mirror.events().await.unwrap(), expected);

    mirror.stop().await.unwrap();
    sleep(SECOND).await;
    assert_eq!(connections_on(&net, "b"), 0);
}
