//! A durable room that counts, and a cluster for it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use noex::Connection;
use noex::prelude::*;
use noex::testing::{TestCluster, cluster_with_seed};
use noex_gen_server::connections::Counts;
use tokio::time::{sleep, timeout};

pub(crate) const SECOND: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum Event {
    Snapshot(u64),
    /// The count, and padding.
    Count(u64, noex::Bytes),
    Private(u64),
}

pub(crate) const fn count(count: u64) -> Event {
    Event::Count(count, noex::Bytes::new())
}

/// What the `#[connect]` handler does.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Door {
    Open,
    Refuses,
    Panics,
    Takes(Duration),
    Returns(usize),
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Room {
    count: u64,
    door: Door,
    start_time: Duration,
    /// How often the `#[connect]` handler has run, since the process has started.
    #[serde(skip)]
    snapshots: AtomicU64,
    /// What each run of `#[presence]` has seen.
    pub(crate) lists: Vec<Vec<u32>>,
}

#[noex::server(entity, durable, protocol = "room", idle_timeout = Duration::from_secs(10))]
impl Room {
    fn init(_number: u32) -> Self {
        Self {
            count: 0,
            door: Door::Open,
            start_time: Duration::ZERO,
            snapshots: AtomicU64::new(0),
            lists: Vec::new(),
        }
    }

    #[continue_]
    async fn begin(&self) {
        if !self.start_time.is_zero() {
            sleep(self.start_time).await;
        }
    }

    #[connect]
    async fn join(&self, user: u32) -> Result<Event, String> {
        self.snapshots.fetch_add(1, Ordering::Relaxed);
        match self.door {
            Door::Open => {}
            Door::Refuses => return Err(format!("{user} is banned")),
            Door::Panics => unreachable!("a bad release"),
            Door::Takes(time) => sleep(time).await,
            Door::Returns(size) => return Ok(Event::Count(0, vec![0; size].into())),
        }
        Ok(Event::Snapshot(self.count))
    }

    #[presence]
    fn people(&mut self, cx: &mut Context<Self>) {
        self.lists.push(cx.connections());
    }

    #[call]
    fn add(&mut self, values: u64, size: usize, cx: &mut Context<Self>) -> u64 {
        for _ in 0..values {
            self.count += 1;
            cx.push_all(&Event::Count(self.count, vec![0; size].into()));
        }
        self.count
    }

    /// Like `add`, with a value for each label.
    #[cast]
    fn deal(&mut self, cx: &mut Context<Self>) {
        self.count += 1;
        for user in cx.connections() {
            cx.push(&user, &Event::Private(self.count));
        }
    }

    #[call]
    fn whisper(&self, user: u32, size: usize, cx: &mut Context<Self>) {
        cx.push(&user, &Event::Count(0, vec![0; size].into()));
    }

    #[call]
    async fn pass_on(&self, to: u32) {
        let other = Self::of(to);
        noex::cast_wait(&other).deal().if_exists().await.unwrap();
    }

    #[call]
    fn set_door(&mut self, door: Door) {
        self.door = door;
    }

    #[call]
    fn set_start_time(&mut self, time: Duration) {
        self.start_time = time;
    }

    #[call]
    fn snapshots(&self) -> u64 {
        self.snapshots.load(Ordering::Relaxed)
    }

    #[call]
    fn kick(&self, user: u32, cx: &mut Context<Self>) {
        cx.close(&user);
    }

    #[call]
    fn listed(&self, cx: &mut Context<Self>) -> Vec<u32> {
        cx.connections()
    }

    #[call]
    fn lists(&self) -> Vec<Vec<u32>> {
        self.lists.clone()
    }

    #[call]
    fn delete(&mut self, cx: &mut Context<Self>) {
        cx.delete_state();
    }
}

/// Starts the hosts, and "a", which hosts nothing.
pub(crate) async fn with_hosts(hosts: &[&str], seed: u64) -> TestCluster {
    let net = cluster_with_seed(hosts.len() + 1, seed).await;
    net.set_detection_time(2 * SECOND);
    for name in hosts {
        host(&net, name).await;
    }
    net.settle().await;
    net
}

pub(crate) async fn host(net: &TestCluster, name: &str) {
    net.open_store(name).await.unwrap();
    net.run_on(name, Room::host(())).await.unwrap();
}

/// Connects, and reads the snapshot.
pub(crate) async fn join(room: u32, user: u32) -> Connection<Event> {
    let mut events = Room::of(room).join(user).await.unwrap().unwrap();
    assert!(matches!(next(&mut events).await, Event::Snapshot(_)));
    events
}

pub(crate) async fn next<T: noex::Wire + Clone>(events: &mut Connection<T>) -> T {
    let received = timeout(100 * SECOND, events.recv()).await;
    received.unwrap().unwrap().unwrap()
}

pub(crate) async fn is_silent<T: noex::Wire + Clone>(events: &mut Connection<T>) -> bool {
    timeout(2 * SECOND, events.recv()).await.is_err()
}

pub(crate) fn connections_on(net: &TestCluster, name: &str) -> usize {
    Counts::of(net.node(name).local()).total()
}
