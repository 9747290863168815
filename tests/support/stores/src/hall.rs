//! `Hall`: a durable entity that works by itself, and is slow to give its clients a snapshot.

use std::time::Duration;

use futures_util::stream;
use noex::prelude::*;
use noex::registry::Missed;
use tokio::time::sleep;

const PERIOD: Duration = Duration::from_millis(200);

/// What a hall does by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Work {
    Nothing,
    Task,
    Stream,
    /// It listens to the group "halls".
    Listener,
}

#[derive(Serialize, Deserialize)]
pub struct Hall {
    pub ticks: u64,
    snapshot_time: Duration,
    #[serde(skip)]
    snapshots: u64,
}

struct Item;

#[noex::server(entity, durable, protocol = "hall", vis = pub)]
impl Hall {
    const fn init(_key: (Work, u32)) -> Self {
        Self {
            ticks: 0,
            snapshot_time: Duration::ZERO,
            snapshots: 0,
        }
    }

    #[continue_]
    async fn begin(&self, cx: &mut Context<Self>) {
        let (work, _) = cx.key();
        match work {
            Work::Nothing => {}
            Work::Task => {
                let this = cx.this();
                cx.spawn(async move {
                    while this.tick().is_ok() {
                        sleep(PERIOD).await;
                    }
                });
            }
            Work::Stream => {
                cx.attach(stream::unfold((), |()| async {
                    sleep(PERIOD).await;
                    Some((Item, ()))
                }));
            }
            Work::Listener => _ = cx.attach(Group("halls").listen::<u8>().await.unwrap()),
        }
    }

    #[cast]
    const fn tick(&mut self) {
        self.ticks += 1;
    }

    #[info]
    const fn item(&mut self, _item: Item) {
        self.ticks += 1;
    }

    #[info]
    const fn news(&mut self, _news: Result<u8, Missed>) {
        self.ticks += 1;
    }

    #[connect]
    pub async fn join(&mut self, _user: (String, u32)) -> u64 {
        sleep(self.snapshot_time).await;
        self.snapshots += 1;
        self.ticks
    }

    #[call]
    pub const fn set_snapshot_time(&mut self, time: Duration) {
        self.snapshot_time = time;
    }

    /// Returns the snapshots of this process, and its clients.
    #[call]
    pub fn counts(&self, cx: &mut Context<Self>) -> (u64, usize) {
        (self.snapshots, cx.connections().len())
    }
}
