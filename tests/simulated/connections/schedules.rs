//! Seeded schedules of faults, in which rooms count, and clients of all nodes come, read and go. The
//! hosts are at their limit, and one node has an older version of the program.
//!
//! `NOEX_TEST_SEEDS=0..200` runs other seeds than the default ones.

use std::time::Duration;

use futures_util::FutureExt;
use noex::prelude::*;
use noex::testing::{TestCluster, cluster_with_seed};
use noex::{Connection, ConnectionEnd};
use noex_testkit::{quick_or_thorough, seeds};
use rand::rngs::StdRng;
use rand::seq::{IndexedMutRandom, IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use tokio::task::unconstrained;
use tokio::time::{sleep, timeout};

use crate::support::{Door, Event, Room, RoomClient, SECOND};

const HOSTS: [&str; 3] = ["b", "c", "d"];
const OLD_NODE: &str = "e";
const ROOMS: u32 = 4;

#[derive(Debug, Clone, Copy)]
enum Fault {
    Deployment,
    Kill,
    Split,
    LostSession,
    LostStore,
    Freeze,
    Flood,
    SlowSnapshots,
    SlowStart,
    Close,
    Deletion,
}

/// The events before there were private ones.
#[derive(Clone, Serialize, Deserialize)]
enum OldEvent {
    Snapshot(u64),
    Count(u64, noex::Bytes),
}

#[derive(Serialize, Deserialize)]
struct OldRoom;

#[noex::server(entity, durable, protocol = "room")]
impl OldRoom {
    const fn init(_number: u32) -> Self {
        Self
    }

    #[connect]
    fn enter(&self, user: u32) -> Result<OldEvent, String> {
        Err(format!("no node hosts this version for {user}"))
    }
}

enum Events {
    New(Connection<Event>),
    Old(Connection<OldEvent>),
}

impl Events {
    async fn open(node: &str, room: u32, user: u32) -> Self {
        if node == OLD_NODE {
            Self::Old(OldRoom::of(room).enter(user).await.unwrap().unwrap())
        } else {
            Self::New(Room::of(room).join(user).await.unwrap().unwrap())
        }
    }

    async fn recv(&mut self) -> Option<Event> {
        match self {
            Self::New(events) => events.recv().await.unwrap(),
            Self::Old(events) => match events.recv().await.unwrap()? {
                OldEvent::Snapshot(count) => Some(Event::Snapshot(count)),
                OldEvent::Count(count, padding) => Some(Event::Count(count, padding)),
            },
        }
    }

    /// Returns why it has ended, and whether it may have missed values.
    const fn end(&self) -> (Option<ConnectionEnd>, bool) {
        match self {
            Self::New(events) => (events.end_reason(), events.may_have_missed_values()),
            Self::Old(events) => (events.end_reason(), events.may_have_missed_values()),
        }
    }
}

/// The rooms fit on each host, but the keys that are only visited fill it.
async fn host(net: &TestCluster, name: &str) {
    net.open_store(name).await.unwrap();
    let host = Room::host(()).limit(ROOMS as usize + 1);
    net.run_on(name, host).await.unwrap();
}

struct Client {
    user: u32,
    node: &'static str,
    room: u32,
    events: Events,
    is_stalled: bool,
    may_end: bool,
    seen: Option<u64>,
}

struct Users {
    rng: StdRng,
    clients: Vec<Client>,
    last_user: u32,
    snapshots: usize,
    values: usize,
}

impl Users {
    /// Adds a client, unless that takes longer than its `patience`.
    async fn join(&mut self, net: &TestCluster, node: &'static str, patience: Duration) {
        self.last_user += 1;
        let user = self.last_user;
        let room = self.rng.random_range(0..ROOMS);
        let joining = net.run_on(node, Events::open(node, room, user));
        if let Ok(events) = timeout(patience, joining).await {
            self.clients.push(Client {
                user,
                node,
                room,
                events,
                may_end: false,
                is_stalled: self.rng.random_bool(0.3),
                seen: None,
            });
        }
    }

    async fn work_during(&mut self, net: &TestCluster, fault: impl Future<Output: Sized>) {
        let work = async {
            loop {
                let room = Room::of(self.rng.random_range(0..ROOMS));
                let pause = Duration::from_millis(1 << self.rng.random_range(0..10));
                match self.rng.random_range(0..10) {
                    0 => self.join(net, "a", pause).await,
                    1 if self.clients.len() > 12 => drop(self.clients.remove(0)),
                    1..4 => drop(room.deal()),
                    4 => {
                        let visited = Room::of(self.rng.random_range(ROOMS..100));
                        drop(visited.listed().timeout(pause).await);
                    }
                    _ => drop(room.add(3, 0).timeout(pause).await),
                }
                sleep(pause).await;
                self.read();
            }
        };
        tokio::select! {
            biased;
            _ = fault => {}
            () = work => {}
        }
    }

    fn read(&mut self) {
        for client in self.clients.iter_mut().filter(|client| !client.is_stalled) {
            while let Some(item) = unconstrained(client.events.recv()).now_or_never() {
                let Some(event) = item else {
                    assert!(client.may_end, "an end without a cause");
                    break;
                };
                let count = match event {
                    Event::Snapshot(count) => {
                        assert!(client.seen <= Some(count), "a value was not stored");
                        self.snapshots += usize::from(client.seen.is_some());
                        count
                    }
                    Event::Count(count, _) | Event::Private(count) => {
                        assert_eq!(client.seen, Some(count - 1), "a gap without a snapshot");
                        self.values += 1;
                        count
                    }
                };
                client.seen = Some(count);
            }
        }
    }

    /// Lets all clients read for 15 s. A room can move at any time, because a host gets its slots back
    /// long after a fault. So they read often enough to be back before its `#[presence]` runs.
    async fn catch_up(&mut self) {
        for client in &mut self.clients {
            client.is_stalled = false;
        }
        for _ in 0..150 {
            sleep(SECOND / 10).await;
            self.read();
        }
    }

    /// Lets all clients catch up. Each must then have the last value, and be in its room's list.
    async fn check_convergence(&mut self) {
        self.catch_up().await;
        for number in 0..ROOMS {
            let room = Room::of(number);
            let count = room.add(0, 0).await.unwrap();
            let mut users = Vec::new();
            for client in self.clients.iter().filter(|client| client.room == number) {
                assert_eq!(client.seen, Some(count), "the last values are missing");
                users.push(client.user);
            }
            assert_eq!(room.listed().await.unwrap(), users);
            if !users.is_empty() {
                assert_eq!(room.lists().await.unwrap().last(), Some(&users));
            }
        }
    }

    /// Restarts all rooms, which then need these times for a snapshot and for their start.
    async fn restart_slowly(&mut self, net: &TestCluster, snapshot: Duration, start: Duration) {
        let set_times = async |door, start| {
            for room in (0..ROOMS).map(Room::of) {
                room.set_door(door).once().await.unwrap();
                room.set_start_time(start).once().await.unwrap();
            }
        };
        set_times(Door::Takes(snapshot), start).await;
        for room in (0..ROOMS).map(Room::of) {
            room.stop().timeout(30 * SECOND).await.unwrap();
        }
        self.work_during(net, sleep(5 * SECOND)).await;
        set_times(Door::Open, Duration::ZERO).await;
    }

    async fn close_one(&mut self) {
        self.check_convergence().await;
        let client = self.clients.choose_mut(&mut self.rng).unwrap();
        client.may_end = true;
        let room = Room::of(client.room);
        let count = room.add(2, 0).await.unwrap();
        room.kick(client.user).await.unwrap();

        for ended in self.read_until_ended().await {
            assert_eq!(ended.events.end(), (Some(ConnectionEnd::Closed), false));
            assert_eq!(ended.seen, Some(count));
        }
    }

    /// Deletes a room after a restart, which its stalled clients have not followed.
    async fn delete_room(&mut self) {
        let number = self.clients.choose(&mut self.rng).unwrap().room;
        let room = Room::of(number);
        for client in &mut self.clients {
            client.may_end = client.room == number;
        }
        room.stop().await.unwrap();
        for _ in 0..5 {
            self.read();
            sleep(SECOND).await;
        }
        let count = room.add(2, 0).await.unwrap();
        room.delete().await.unwrap();

        for ended in self.read_until_ended().await {
            let has_missed = ended.seen != Some(count);
            assert_eq!(
                ended.events.end(),
                (Some(ConnectionEnd::Deleted), has_missed)
            );
        }
        room.add(0, 0).await.unwrap();
    }

    /// Lets all clients catch up, and removes those that must have ended.
    async fn read_until_ended(&mut self) -> Vec<Client> {
        self.catch_up().await;
        self.clients
            .extract_if(.., |client| client.may_end)
            .collect()
    }

    async fn strike(&mut self, net: &TestCluster, fault: Fault) {
        let node = *HOSTS.choose(&mut self.rng).unwrap();
        println!("{fault:?} of {node}");
        for name in ["a", OLD_NODE].into_iter().chain(HOSTS) {
            self.join(net, name, 5 * SECOND).await;
        }
        self.work_during(net, sleep(SECOND / 4)).await;

        match fault {
            Fault::Deployment | Fault::Kill => {
                // These clients don't leave, but end with their node.
                let _lost =
                    Vec::from_iter(self.clients.extract_if(.., |client| client.node == node));
                if matches!(fault, Fault::Kill) {
                    net.kill(node);
                } else {
                    self.work_during(net, net.stop(node)).await;
                }
                self.work_during(net, net.start(node)).await;
                self.work_during(net, host(net, node)).await;
            }
            Fault::Split => net.split(&[node]),
            Fault::LostSession => net.cut_one_way(node, "a"),
            Fault::LostStore => net.cut_store(node),
            Fault::Freeze => net.freeze(node, 3 * SECOND),
            Fault::Flood => {
                let room = Room::of(self.clients.choose(&mut self.rng).unwrap().room);
                self.work_during(net, room.add(100, 1 << 20)).await;
            }
            Fault::SlowSnapshots => self.restart_slowly(net, SECOND / 4, Duration::ZERO).await,
            Fault::SlowStart => self.restart_slowly(net, Duration::ZERO, 3 * SECOND).await,
            Fault::Close => self.close_one().await,
            Fault::Deletion => self.delete_room().await,
        }

        let seconds = *[1, 4, 15].choose(&mut self.rng).unwrap();
        self.work_during(net, sleep(seconds * SECOND)).await;
        net.heal();
        self.work_during(net, sleep(SECOND)).await;
        net.settle().await;
        self.check_convergence().await;
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: eleven faults for each of its seeds"]
async fn contract_c90_no_client_skips_a_value_without_a_snapshot_and_the_lists_converge() {
    for seed in seeds(quick_or_thorough(0..1, 0..40)) {
        println!("seed {seed}");
        let net = cluster_with_seed(5, seed).await;
        net.set_detection_time(2 * SECOND);
        for name in HOSTS {
            host(&net, name).await;
        }
        net.settle().await;
        let _current = net.node("a").enter();
        for room in (0..ROOMS).map(Room::of) {
            room.add(0, 0).await.unwrap();
        }
        let mut users = Users {
            rng: StdRng::seed_from_u64(seed),
            clients: Vec::new(),
            last_user: 0,
            snapshots: 0,
            values: 0,
        };

        let mut faults = [
            Fault::Deployment,
            Fault::Kill,
            Fault::Split,
            Fault::LostSession,
            Fault::LostStore,
            Fault::Freeze,
            Fault::Flood,
            Fault::SlowSnapshots,
            Fault::SlowStart,
            Fault::Close,
            Fault::Deletion,
        ];
        faults.shuffle(&mut users.rng);
        for fault in faults {
            users.strike(&net, fault).await;
        }
        assert!(users.snapshots > 0 && users.values > 100);
    }
}
