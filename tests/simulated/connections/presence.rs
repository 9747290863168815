//! Who is listed after a move, a stop and a crash. `Table` is the recipe of
//! `docs/guide/connections.md`.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use futures_util::future::join_all;
use noex::Connection;
use noex::job::Every;
use noex::prelude::*;
use noex::store::Store;
use noex::testing::{TestCluster, cluster, node};
use tokio::time::{sleep, timeout};

use crate::support::{Door, Room, RoomClient, SECOND, host, join, next, with_hosts};

const GRACE: Duration = Duration::from_secs(30);

#[derive(PartialEq, Serialize, Deserialize)]
enum Seat {
    Online,
    KeptUntil(SystemTime),
}

#[derive(Serialize, Deserialize)]
struct Table {
    seats: BTreeMap<u32, Seat>,
}

#[noex::server(entity, durable, protocol = "table")]
impl Table {
    const fn init(_number: u32) -> Self {
        Self {
            seats: BTreeMap::new(),
        }
    }

    #[connect]
    fn sit(&mut self, user: u32, cx: &mut Context<Self>) -> Result<(), String> {
        if self.seats.len() >= 10 && !self.seats.contains_key(&user) {
            return Err("all seats are taken".into());
        }
        self.seats.insert(user, Seat::Online);
        // After a crash, this timer also starts the table, even if no client comes back.
        let every = Every::period(GRACE).expect("the period is valid");
        cx.repeat("sweep", every).sweep();
        Ok(())
    }

    #[presence]
    fn note_who_has_left(&mut self, cx: &mut Context<Self>) {
        for (user, seat) in &mut self.seats {
            if *seat == Seat::Online && cx.has_all_connections() && !cx.is_connected(user) {
                *seat = Seat::KeptUntil(cx.now() + GRACE);
            }
        }
    }

    #[cast]
    fn sweep(&mut self, cx: &mut Context<Self>) {
        self.seats.retain(|_user, seat| match seat {
            Seat::Online => true,
            Seat::KeptUntil(end) => cx.now() < *end || !cx.has_all_connections(),
        });
        if self.seats.is_empty() {
            cx.unschedule("sweep");
        }
    }
}

async fn host_tables(net: &TestCluster, name: &str) -> Store {
    let store = net.open_store(name).await.unwrap();
    net.run_on(name, Table::host(())).await.unwrap();
    store
}

async fn sit(user: u32) -> Connection<()> {
    let mut seat = Table::of(1_u32).sit(user).await.unwrap().unwrap();
    next(&mut seat).await;
    seat
}

/// Reads from the store, because a message would start the room, and so run its handler.
async fn last_list(net: &TestCluster, name: &str, room: u32) -> Vec<u32> {
    let store = Store::of(&net.node(name)).unwrap();
    let stored = net.run_on(name, store.read::<Room>(room)).await;
    stored.unwrap().unwrap().lists.pop().unwrap()
}

#[tokio::test(start_paused = true)]
async fn contract_c90_presence_sees_only_real_leaves_when_the_only_node_stops() {
    let net = node().await;
    Room::host(()).await.unwrap();
    let _staying = join(1, 1).await;
    let leaving = join(1, 2).await;
    sleep(SECOND).await;
    assert_eq!(last_list(&net, "a", 1).await, [1, 2]);

    drop(leaving);
    net.stop("a").await;
    net.start("a").await;
    host(&net, "a").await;
    assert_eq!(last_list(&net, "a", 1).await, [1]);
}

#[tokio::test(start_paused = true)]
async fn contract_c90_presence_sees_who_has_left_around_a_deployment() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let just_before = join_all((0..20).map(|room| join(room, 1))).await;
    let _with_their_node = join_all((20..40).map(|room| net.run_on("b", join(room, 1)))).await;
    net.start("c").await;
    net.open_store("c").await.unwrap();
    sleep(SECOND).await;

    drop(just_before);
    net.run_on("c", Room::host(())).await.unwrap();
    sleep(SECOND / 20).await;
    net.stop("b").await;
    sleep(5 * SECOND).await;
    for room in 0..40 {
        assert!(last_list(&net, "c", room).await.is_empty(), "room {room}");
    }
}

#[tokio::test(start_paused = true)]
async fn presence_sees_who_has_left_just_before_a_stop() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let leaving = join(1, 1).await;
    let _staying = join(1, 2).await;
    sleep(SECOND).await;
    drop(leaving);
    sleep(SECOND / 20).await;
    Room::of(1_u32).stop().await.unwrap();
    assert_eq!(last_list(&net, "b", 1).await, [2]);
}

#[tokio::test(start_paused = true)]
async fn the_recipe_frees_the_seats_after_a_crash() {
    let net = cluster(2).await;
    host_tables(&net, "a").await;
    let _lost = net.run_on("a", sit(1)).await;
    net.kill("a");
    let store = host_tables(&net, "b").await;
    let seated = async || store.read::<Table>(1).await.unwrap().unwrap().seats.len();
    assert_eq!(seated().await, 1);
    sleep(4 * GRACE).await;
    assert_eq!(seated().await, 0);
}

#[tokio::test(start_paused = true)]
async fn contract_c90_nobody_seems_to_leave_in_a_slow_start() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let room = Room::of(1_u32);
    let mut clients = join_all((0..20).map(|user| join(1, user))).await;
    room.set_start_time(Duration::from_millis(1_100))
        .await
        .unwrap();
    room.set_door(Door::Takes(SECOND / 100)).await.unwrap();
    sleep(SECOND).await;

    let deployment = async {
        net.start("c").await;
        host(&net, "c").await;
        net.stop("b").await;
    };
    tokio::join!(join_all(clients.iter_mut().map(next)), deployment);
    sleep(SECOND).await;
    let lists = room.lists().await.unwrap();
    assert_eq!(Vec::from_iter(lists.iter().map(Vec::len)), [20, 20]);
}

#[tokio::test(start_paused = true)]
async fn contract_c90_a_table_gives_no_seat_away_in_a_move_however_slow_its_store_is() {
    for round_trip in [Duration::ZERO, SECOND / 2] {
        let net = cluster(3).await;
        let _current = net.node("a").enter();
        host_tables(&net, "b").await;
        let mut seats = join_all((0..10).map(sit)).await;
        let store = host_tables(&net, "c").await;
        net.set_store_round_trip(round_trip);

        let read = seats.iter_mut().map(async |seat| {
            while let Ok(received) = timeout(30 * SECOND, seat.recv()).await {
                assert_eq!(received, Ok(Some(())), "a seat was given away");
            }
        });
        let newcomer = async {
            for _ in 0..100 {
                let refusal = Table::of(1_u32).sit(99).await.unwrap().unwrap_err();
                assert_eq!(refusal, "all seats are taken");
                sleep(SECOND / 20).await;
            }
        };
        let watch = async {
            for _ in 0..200 {
                let table = net.run_on("c", store.read::<Table>(1)).await;
                let mut seats = table.unwrap().unwrap().seats.into_values();
                assert!(seats.all(|seat| seat == Seat::Online));
                sleep(SECOND / 20).await;
            }
        };
        tokio::join!(net.stop("b"), join_all(read), newcomer, watch);

        seats.truncate(3);
        sleep(3 * GRACE).await;
        let table = net.run_on("c", store.read::<Table>(1)).await;
        assert!(table.unwrap().unwrap().seats.into_keys().eq(0..3));
    }
}

#[tokio::test(start_paused = true)]
async fn the_recipe_keeps_the_seats_while_there_is_no_host() {
    let net = cluster(3).await;
    let _current = net.node("a").enter();
    host_tables(&net, "b").await;
    let mut seats = join_all((0..10).map(sit)).await;

    let restart = async {
        net.stop("b").await;
        sleep(2 * SECOND).await;
        host_tables(&net, "c").await;
        assert!(Table::of(1_u32).sit(99).await.unwrap().is_err());
    };
    tokio::join!(restart, join_all(seats.iter_mut().map(next)));
}
