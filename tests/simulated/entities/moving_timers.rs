//! Which timers of `cast_after` move with a state.

use std::time::{Duration, SystemTime};

use noex::prelude::*;
use noex::process::TimerRef;
use noex::testing::{TestCluster, cluster};
use test_servers::lists::secs;
use test_servers::log::Log;
use tokio::time::sleep;

const DELAY: Duration = Duration::from_secs(30);
const LOST: &str = "without some of its plain timers";

macro_rules! bell {
    ($name:ident, $cast:ident, $($arguments:tt)*) => {
        #[derive(Default, Serialize, Deserialize)]
        struct $name {
            rings: Vec<u32>,
            #[serde(skip)]
            timer: Option<TimerRef>,
            #[serde(skip)]
            is_ticking: bool,
        }

        #[noex::server($($arguments)*)]
        impl $name {
            fn init(_key: u64) -> Self {
                Self::default()
            }

            #[call]
            fn set(&self, tone: u32, cx: &mut Context<Self>) {
                cx.cast_after(DELAY, $cast::Ring { tone });
            }

            #[call]
            fn reset(&mut self, tone: u32, cx: &mut Context<Self>) {
                if let Some(timer) = self.timer.take() {
                    cx.cancel_timer(timer);
                }
                self.timer = Some(cx.cast_after(DELAY, $cast::Ring { tone }));
            }

            #[call]
            fn ensure_ticking(&mut self, cx: &mut Context<Self>) {
                if !self.is_ticking {
                    self.is_ticking = true;
                    cx.cast_after(DELAY, $cast::Tick);
                }
            }

            #[cast]
            fn ring(&mut self, tone: u32) {
                self.rings.push(tone);
            }

            #[cast]
            fn tick(&mut self, cx: &mut Context<Self>) {
                self.rings.push(0);
                cx.cast_after(DELAY, $cast::Tick);
            }

            #[call]
            fn take(&mut self) -> Vec<u32> {
                std::mem::take(&mut self.rings)
            }
        }
    };
}

bell!(
    Movable,
    MovableCast,
    entity,
    movable,
    protocol = "movable bell"
);
bell!(
    Stored,
    StoredCast,
    entity,
    durable,
    protocol = "stored bell"
);
bell!(Child, ChildCast, movable, protocol = "child bell");

/// Keeps its deadline in the state, and sets its timer again at each start.
#[derive(Default, Serialize, Deserialize)]
struct Restoring {
    deadline: Option<SystemTime>,
    rings: u32,
}

#[noex::server(entity, movable, protocol = "restoring bell")]
impl Restoring {
    fn init(_key: u64) -> Self {
        Self::default()
    }

    #[continue_]
    fn restore(&self, cx: &mut Context<Self>) {
        if let Some(deadline) = self.deadline {
            let left = deadline.duration_since(cx.now()).unwrap_or_default();
            cx.cast_after(left, RestoringCast::Ring);
        }
    }

    #[call]
    fn set(&mut self, is_restored: bool, cx: &mut Context<Self>) {
        if is_restored {
            self.deadline = Some(cx.now() + DELAY);
        }
        cx.cast_after(DELAY, RestoringCast::Ring);
    }

    #[cast]
    const fn ring(&mut self) {
        self.deadline = None;
        self.rings += 1;
    }

    #[call]
    const fn rings(&self) -> u32 {
        self.rings
    }
}

async fn host(net: &TestCluster, node: &str) {
    net.open_store(node).await.unwrap();
    net.run_on(node, Movable::host(())).await.unwrap();
    net.run_on(node, Stored::host(())).await.unwrap();
    net.run_on(node, Restoring::host(())).await.unwrap();
    let child = ChildSpec::new("bell", || Child::start(0));
    let children = DistributedSupervisor::builder("children").child(child);
    net.run_on(node, children.start()).await.unwrap();
}

/// Returns a cluster in which "a" is the only host, and "d" makes the calls.
async fn running() -> TestCluster {
    let net = cluster(4).await;
    host(&net, "a").await;
    sleep(secs(5)).await;
    net
}

async fn deploy(net: &TestCluster, old: &str, new: &str) {
    host(net, new).await;
    net.stop(old).await;
    sleep(secs(2)).await;
}

/// Sets a timer in each kind of server.
async fn set_all(net: &TestCluster, tone: u32) {
    net.run_on("d", async {
        Movable::of(1).set(tone).await.unwrap();
        Stored::of(1).set(tone).await.unwrap();
        Child::at(Global("children/bell")).set(tone).await.unwrap();
    })
    .await;
}

async fn take_all(net: &TestCluster) -> [Vec<u32>; 3] {
    net.run_on("d", async {
        [
            Movable::of(1).take().await.unwrap(),
            Stored::of(1).take().await.unwrap(),
            Child::at(Global("children/bell")).take().await.unwrap(),
        ]
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn c101_a_timer_moves_with_the_state_and_fires_once() {
    let (log, _guard) = Log::start();
    let net = running().await;
    set_all(&net, 1).await;
    set_all(&net, 2).await;
    let due = tokio::time::Instant::now() + DELAY;
    deploy(&net, "a", "b").await;
    set_all(&net, 1).await;
    deploy(&net, "b", "c").await;

    tokio::time::sleep_until(due - secs(1)).await;
    assert_eq!(take_all(&net).await, [[0; 0]; 3]);
    sleep(secs(2)).await;
    assert_eq!(take_all(&net).await, [[1, 2]; 3]);
    sleep(DELAY * 2).await;
    assert_eq!(take_all(&net).await, [[1]; 3]);
    assert_eq!(log.lines("casts_unhandled"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_timer_waits_with_its_state_while_there_is_no_host() {
    let net = running().await;
    set_all(&net, 1).await;
    net.stop("a").await;
    sleep(secs(5)).await;
    host(&net, "b").await;
    sleep(DELAY + secs(5)).await;
    assert_eq!(take_all(&net).await, [[1]; 3]);
}

#[tokio::test(start_paused = true)]
async fn c101_a_timer_that_the_program_sets_again_fires_once() {
    let (log, _guard) = Log::start();
    let net = running().await;
    net.run_on("d", Restoring::of(1).set(true)).await.unwrap();
    deploy(&net, "a", "b").await;
    deploy(&net, "b", "c").await;
    sleep(DELAY).await;
    assert_eq!(net.run_on("d", Restoring::of(1).rings()).await, Ok(1));
    assert_eq!(log.lines(LOST), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_timer_that_the_start_could_have_set_again_is_logged() {
    let (log, _guard) = Log::start();
    let net = running().await;
    net.run_on("d", Restoring::of(1).set(false)).await.unwrap();
    deploy(&net, "a", "b").await;
    assert_eq!(log.lines(LOST).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn c101_a_timer_that_the_program_could_cancel_stays_behind_and_is_logged() {
    let (log, _guard) = Log::start();
    let net = running().await;
    net.run_on("d", Movable::of(1).reset(1)).await.unwrap();
    deploy(&net, "a", "b").await;
    net.run_on("d", Movable::of(1).reset(2)).await.unwrap();
    sleep(DELAY * 2).await;
    assert_eq!(net.run_on("d", Movable::of(1).take()).await, Ok(vec![2]));
    assert_eq!(log.lines(LOST).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_loop_that_a_skipped_field_guards_does_not_tick_twice() {
    for wait in [secs(0), DELAY * 2] {
        let net = running().await;
        let bell = Movable::of(1);
        net.run_on("d", bell.ensure_ticking()).await.unwrap();
        deploy(&net, "a", "b").await;
        sleep(wait).await;
        net.run_on("d", bell.ensure_ticking()).await.unwrap();
        net.run_on("d", bell.take()).await.unwrap();
        sleep(DELAY * 3 + secs(1)).await;
        assert_eq!(net.run_on("d", bell.take()).await, Ok(vec![0; 3]));
    }
}
