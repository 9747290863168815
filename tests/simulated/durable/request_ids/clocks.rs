//! Receipts, timers, alarms and retries on nodes whose clocks are days ahead or behind.

use std::cell::RefCell;
use std::panic::resume_unwind;
use std::time::Duration;

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{TestCluster, cluster};
use noex_testkit::quick_or_thorough;
use test_servers::lists::secs;
use tokio::time::{Instant, sleep};

use super::till::{Till, TillClient};

/// The offset of the store's clock, and those of two wrong clocks.
const RIGHT: Duration = Duration::from_hours(48);
const AHEAD: Duration = Duration::from_hours(96);
const BEHIND: Duration = Duration::ZERO;

/// The clocks of the node that writes a row, and of the one that reads it.
const PAIRS: [(Duration, Duration); 4] = [
    (AHEAD, RIGHT),
    (BEHIND, RIGHT),
    (RIGHT, AHEAD),
    (RIGHT, BEHIND),
];

const DELAY: Duration = secs(30);

thread_local! {
    static RUNS: RefCell<Vec<Instant>> = RefCell::default();
}

#[derive(Serialize, Deserialize)]
struct Bell;

#[noex::server(entity, durable, protocol = "bell")]
impl Bell {
    const fn init(_key: u64) -> Self {
        Self
    }

    #[call]
    fn set(&self, cx: &mut Context<Self>) {
        cx.schedule("after", DELAY).ring();
        cx.schedule("at", cx.now() + DELAY).ring();
        cx.alarm_after(DELAY);
    }

    #[call]
    fn send(&self, cx: &mut Context<Self>) {
        cx.deliver(Self::of(2)).crack();
    }

    #[cast]
    fn ring(&self) {
        RUNS.with_borrow_mut(|runs| runs.push(Instant::now()));
    }

    #[cast]
    fn crack(&self) {
        self.ring();
        resume_unwind(Box::new("on purpose"));
    }

    #[info]
    fn wake(&self, _alarm: Alarm) {
        self.ring();
    }
}

/// Starts "a", which hosts the servers, "b", and "c", which has the right time.
async fn nodes(a: Duration, b: Duration) -> TestCluster {
    let net = cluster(3).await;
    net.set_store_clock("c");
    for node in ["a", "b", "c"] {
        net.set_clock_offset(node, RIGHT);
        net.open_store(node).await.unwrap();
    }
    net.set_clock_offset("a", a);
    net.set_clock_offset("b", b);
    host(&net, "a").await;
    net
}

async fn host(net: &TestCluster, node: &str) {
    net.run_on(node, Till::host(())).await.unwrap();
    net.run_on(node, Bell::host(())).await.unwrap();
}

async fn move_to_b(net: &TestCluster) {
    host(net, "b").await;
    net.stop("a").await;
}

#[tokio::test(start_paused = true)]
async fn an_id_counts_for_a_day_whatever_the_clock_of_one_node_shows() {
    for (a, b) in PAIRS {
        let net = nodes(a, b).await;
        let till = Till::of(1);
        assert_eq!(net.run_on("c", till.add(1).id("one")).await, Ok(1));
        sleep(secs(11)).await;
        assert_eq!(net.run_on("c", till.add(1).id("one")).await, Ok(1));

        for node in ["a", "b", "c"] {
            net.set_clock_offset(node, RIGHT + Duration::from_hours(25));
        }
        sleep(secs(11)).await;
        assert_eq!(net.run_on("c", till.add(1).id("one")).await, Ok(2));
    }
}

#[tokio::test(start_paused = true)]
async fn timers_and_alarms_ring_on_time_on_a_node_with_another_clock() {
    for &(a, b) in quick_or_thorough(&PAIRS[2..3], &PAIRS) {
        let net = nodes(a, b).await;
        net.run_on("c", Bell::of(1).set()).await.unwrap();
        let due = Instant::now() + DELAY;
        move_to_b(&net).await;
        sleep(DELAY + secs(2)).await;
        let runs = RUNS.take();
        assert_eq!(runs.len(), 3, "{a:?} {b:?}");
        for at in runs {
            assert!(at.max(due) - at.min(due) < secs(1), "{a:?} {b:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_message_keeps_its_delays_and_its_age_on_a_node_with_another_clock() {
    for &(a, b) in quick_or_thorough(&PAIRS[..1], &PAIRS) {
        let net = nodes(a, b).await;
        net.run_on("c", Bell::of(1).send()).await.unwrap();
        let sent = Instant::now();
        sleep(secs(16)).await;
        move_to_b(&net).await;
        tokio::time::sleep_until(sent + secs(40)).await;
        let runs = RUNS.take();
        assert_eq!(runs.len(), 6, "{a:?} {b:?}");
        assert!((runs[5] - runs[4]).abs_diff(secs(16)) < secs(1));
        let store = Store::of(&net.node("b")).unwrap();
        let oldest = store.backlog().await.unwrap()[0].oldest;
        assert!(oldest.abs_diff(secs(40)) < secs(1), "{oldest:?}");
    }
}
