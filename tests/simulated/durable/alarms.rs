//! Many alarms at once, and alarms that fail.

use std::cell::RefCell;
use std::time::Duration;

use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use test_servers::lists::{events, for_keys, millis, running, secs};
use tokio::time::{Instant, sleep};

thread_local! {
    /// The keys that have handled an alarm. All nodes of a test run on one thread.
    static RUNG: RefCell<Vec<u64>> = RefCell::default();
}

#[derive(Serialize, Deserialize)]
struct Reminder {
    key: u64,
    fails: bool,
}

#[noex::server(entity, durable, protocol = "reminder")]
impl Reminder {
    const fn init(key: u64) -> Self {
        Self { key, fails: false }
    }

    #[call]
    fn set(&mut self, after: Duration, fails: bool, cx: &mut Context<Self>) {
        self.fails = fails;
        cx.alarm_after(after);
    }

    #[call]
    fn number(&self) -> u64 {
        self.key
    }

    #[info]
    async fn ring(&self, _alarm: Alarm) {
        sleep(millis(100)).await;
        if self.fails {
            std::panic::resume_unwind(Box::new("on purpose"));
        }
        RUNG.with_borrow_mut(|keys| keys.push(self.key));
    }
}

/// Starts the host "b" with this limit, after `count` alarms have become due without a host.
async fn overdue(count: u64, fails: bool, limit: usize) -> TestCluster {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    net.run_on("a", Reminder::host(())).await.unwrap();
    let set = async |key| Reminder::of(key).set(secs(10), fails).await;
    for_keys(&net, "a", count, set).await;
    net.stop("a").await;
    sleep(secs(20)).await;
    net.start("b").await;
    net.open_store("b").await.unwrap();
    let host = Reminder::host(()).limit(limit);
    net.run_on("b", host).await.unwrap();
    net
}

/// Calls new keys until all alarms have rung, and checks that each one has rung once.
async fn call_until_rung(net: &TestCluster, count: u64, limit: usize, time: Duration) {
    let began = Instant::now();
    let mut key = count;
    while RUNG.with_borrow(Vec::len) < count as usize {
        assert!(began.elapsed() < time, "{}", RUNG.with_borrow(Vec::len));
        assert_eq!(net.run_on("b", Reminder::of(key).number()).await, Ok(key));
        assert!(running(net, "b") <= limit);
        key += 1;
        sleep(millis(50)).await;
    }
    println!("measured: the last alarm after {:?}", began.elapsed());
    sleep(secs(3)).await;
    let mut rung = RUNG.take();
    rung.sort_unstable();
    assert_eq!(rung, Vec::from_iter(0..count));
}

#[tokio::test(start_paused = true)]
async fn contract_c67_overdue_alarms_beyond_the_limit_all_ring_soon_and_fail_no_call() {
    let net = overdue(2_000, false, 500).await;
    call_until_rung(&net, 2_000, 500, secs(10)).await;
}

#[tokio::test(start_paused = true)]
async fn overdue_alarms_ring_as_fast_as_their_states_load() {
    let net = overdue(1_200, false, usize::MAX).await;
    call_until_rung(&net, 1_200, usize::MAX, secs(2)).await;
}

#[tokio::test(start_paused = true)]
async fn an_alarm_that_always_panics_is_tried_less_and_less_often() {
    let net = overdue(1, true, usize::MAX).await;
    sleep(secs(100)).await;
    assert_eq!(events(&net, "b", EventKind::EntityFailed), 8);
}
