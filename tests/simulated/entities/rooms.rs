//! `Room`: a durable entity that works without being called, and `Rooms`, which watches it.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::stream;
use noex::prelude::*;
use noex::registry::Missed;
use noex::testing::TestCluster;
use test_servers::lists::millis;
use tokio::time::{Instant, sleep};

const PERIOD: Duration = millis(500);

/// What a room does by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Work {
    Nothing,
    /// One timer, after which it is idle.
    Once,
    /// One task, after which it is idle.
    OneTask,
    Interval,
    /// Each tick starts the timer of the next one.
    TimerChain,
    /// Each tick starts the task that casts the next one.
    TaskChain,
    /// The same with `cast_when`.
    ResultChain,
    /// One task that casts all ticks.
    TaskLoop,
    Stream,
    Listener,
    /// A task that does nothing, so the idle time-out stops the room.
    Silence,
}

/// The work that never ends, and yields ticks.
pub(crate) const ENDLESS: [Work; 7] = [
    Work::Interval,
    Work::TimerChain,
    Work::TaskChain,
    Work::ResultChain,
    Work::TaskLoop,
    Work::Stream,
    Work::Listener,
];

pub(crate) type Key = (Work, u32);

/// Returns `count` keys for each kind of work.
pub(crate) fn keys(works: &[Work], count: u32) -> Vec<Key> {
    let of_work = |work: &Work| {
        let work = *work;
        (0..count).map(move |number| (work, number))
    };
    works.iter().flat_map(of_work).collect()
}

/// What has happened to a room, and what is going to.
#[derive(Debug, Clone, Default)]
pub(crate) struct Record {
    pub(crate) inits: u32,
    pub(crate) starts: Vec<Instant>,
    pub(crate) ticks: u32,
    pub(crate) failing_ticks: u32,
    pub(crate) failing_starts: u32,
    pub(crate) fails_in_terminate: bool,
    pub(crate) start_time: Duration,
}

/// The records of all rooms. A test reads them without a message, which would start the room.
#[derive(Clone, Default)]
pub(crate) struct Rooms(Arc<Mutex<BTreeMap<(u8, u32), Record>>>);

impl Rooms {
    pub(crate) fn with<T>(&self, (work, number): Key, change: impl FnOnce(&mut Record) -> T) -> T {
        let mut records = self.0.lock().unwrap();
        change(records.entry((work as u8, number)).or_default())
    }

    pub(crate) fn starts(&self, key: Key) -> usize {
        self.with(key, |record| record.starts.len())
    }

    pub(crate) async fn host(&self, net: &TestCluster, node: &str) {
        net.open_store(node).await.unwrap();
        net.run_on(node, Room::host(self.clone())).await.unwrap();
    }

    /// Publishes on `node` for a while. Returns those of `keys` that have not ticked meanwhile.
    pub(crate) async fn silent(&self, net: &TestCluster, node: &str, keys: &[Key]) -> Vec<Key> {
        for key in keys {
            self.with(*key, |record| record.ticks = 0);
        }
        let publish = async { Group("rooms").publish(&News) };
        net.run_on(node, publish).await;
        sleep(4 * PERIOD).await;
        let is_silent = |key: &Key| self.with(*key, |record| record.ticks == 0);
        keys.iter().copied().filter(is_silent).collect()
    }
}

/// Starts the rooms with a call from `node`.
pub(crate) async fn open(net: &TestCluster, node: &str, keys: &[Key]) {
    let visit = |key: &Key| {
        let key = *key;
        async move { Room::of(key).visit().timeout(Duration::from_mins(1)).await }
    };
    let visits = futures_util::future::try_join_all(keys.iter().map(visit));
    net.run_on(node, visits).await.unwrap();
}

#[derive(Clone, Serialize, Deserialize)]
struct News;

struct Item;

#[derive(Serialize, Deserialize)]
pub(crate) struct Room {
    key: Key,
}

#[noex::server(entity, durable, protocol = "active_room", vis = pub(crate))]
impl Room {
    fn init(key: (Work, u32), rooms: Rooms) -> Self {
        rooms.with(key, |record| record.inits += 1);
        Self { key }
    }

    #[continue_]
    async fn begin(&self, cx: &mut Context<Self>) {
        let (time, fails) = Self::shared(cx).with(self.key, |record| {
            record.starts.push(Instant::now());
            (record.start_time, take_one(&mut record.failing_starts))
        });
        sleep(time).await;
        assert!(!fails, "this start was asked to fail");

        match self.key.0 {
            Work::Nothing => {}
            Work::Once | Work::TimerChain => _ = cx.cast_after(PERIOD, RoomCast::Tick),
            Work::OneTask | Work::TaskChain => tick_from_task(cx),
            Work::ResultChain => tick_from_result(cx),
            Work::TaskLoop => {
                let this = cx.this();
                cx.spawn(async move {
                    loop {
                        sleep(PERIOD).await;
                        this.tick().unwrap();
                    }
                });
            }
            Work::Interval => _ = cx.cast_interval(PERIOD, || RoomCast::Tick),
            Work::Stream => {
                cx.attach(stream::unfold((), |()| async {
                    sleep(PERIOD).await;
                    Some((Item, ()))
                }));
            }
            Work::Listener => _ = cx.attach(Group("rooms").listen::<News>().await.unwrap()),
            Work::Silence => _ = cx.spawn(pending::<()>()),
        }
    }

    #[cast]
    fn tick(&self, cx: &mut Context<Self>) {
        self.count(cx);
        if self.key.0 == Work::TimerChain {
            cx.cast_after(PERIOD, RoomCast::Tick);
        } else if self.key.0 == Work::TaskChain {
            tick_from_task(cx);
        } else if self.key.0 == Work::ResultChain {
            tick_from_result(cx);
        }
    }

    #[info]
    fn item(&self, _item: Item, cx: &mut Context<Self>) {
        self.count(cx);
    }

    #[info]
    fn news(&self, _news: Result<News, Missed>, cx: &mut Context<Self>) {
        self.count(cx);
    }

    #[call]
    pub(crate) fn visit(&self) {}

    #[call]
    pub(crate) fn crash(&self) {
        panic!("this room was asked to crash");
    }

    #[cast]
    pub(crate) fn crash_later(&self) {
        panic!("this room was asked to crash by a cast");
    }

    #[cast]
    pub(crate) async fn stall(&self, time: Duration) {
        sleep(time).await;
    }

    #[call]
    pub(crate) fn delete(&self, cx: &mut Context<Self>) {
        cx.delete_state();
    }

    #[terminate]
    fn end(&self, cx: &mut Context<Self>) {
        let fails = Self::shared(cx).with(self.key, |record| record.fails_in_terminate);
        assert!(!fails, "this room was asked to fail at its end");
    }
}

impl Room {
    fn count(&self, cx: &Context<Self>) {
        let fails = Self::shared(cx).with(self.key, |record| {
            record.ticks += 1;
            take_one(&mut record.failing_ticks)
        });
        assert!(!fails, "this tick was asked to fail");
    }
}

fn tick_from_task(cx: &Context<Room>) {
    let this = cx.this();
    cx.spawn(async move {
        sleep(PERIOD).await;
        this.tick()
    });
}

fn tick_from_result(cx: &Context<Room>) {
    cx.cast_when(async {
        sleep(PERIOD).await;
        RoomCast::Tick
    });
}

const fn take_one(count: &mut u32) -> bool {
    let has_one = *count > 0;
    *count = count.saturating_sub(1);
    has_one
}
