//! Entities that hang in the work for which a scan has started them.

use std::cell::RefCell;
use std::future::pending;
use std::time::Duration;

use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;
use noex::store::Store;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use noex_testkit::quick_or_thorough;
use test_servers::lists::{events, for_keys, running, secs};
use tokio::time::{Instant, sleep, sleep_until};

/// The healthy entities. All lower keys hang.
const STOPPED: u64 = 10_000;
const RUNNING: u64 = 10_001;

thread_local! {
    /// The healthy entities that have done their work. All nodes of a test run on one thread.
    static RUNG: RefCell<Vec<u64>> = RefCell::default();
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
enum Work {
    Timer,
    Alarm,
    Message,
    JobResult,
    /// The `init` that a message causes.
    Init,
}

#[derive(Serialize, Deserialize)]
struct Bell(u64);

#[noex::server(entity, durable, protocol = "bell")]
impl Bell {
    async fn init(key: u64, hanging: Work) -> Self {
        if hanging == Work::Init && key < STOPPED {
            pending::<()>().await;
        }
        Self(key)
    }

    #[call]
    fn plan(&self, work: Work, after: Duration, cx: &mut Context<Self>) {
        match work {
            Work::Alarm => cx.alarm_after(after),
            Work::JobResult if self.0 < STOPPED => _ = cx.job().polish(),
            _ => cx.schedule("ring", after).ring(),
        }
    }

    #[cast]
    async fn ring(&self) {
        if self.0 < STOPPED {
            pending::<()>().await;
        }
        RUNG.with_borrow_mut(|keys| keys.push(self.0));
    }

    #[info]
    async fn alarm(&self, _alarm: Alarm) {
        self.ring().await;
    }

    #[job(then = polished, timeout = secs(30))]
    async fn polish(_job: Job<Self>) -> Result<(), Failure> {
        sleep(secs(1)).await;
        Ok(())
    }

    #[cast]
    async fn polished(&self, _id: JobId, _result: Result<(), JobError>) {
        self.ring().await;
    }
}

async fn host(net: &TestCluster, name: &str, work: Work, limit: usize) {
    net.start(name).await;
    net.open_store(name).await.unwrap();
    let host = Bell::host(work).limit(limit);
    net.run_on(name, host).await.unwrap();
}

/// Lets the host "c" find `count` entities whose `work` hangs. Later, a stopped and a running entity
/// have work, in this order. Returns those of the two that have done it on time.
async fn rung_beside(work: Work, count: u64, limit: usize) -> (Vec<u64>, TestCluster) {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    host(&net, "b", work, usize::MAX).await;
    let due = Instant::now() + secs(80);
    let plan = async |key, after| Bell::of(key).plan(work, after).await;
    net.run_on("a", plan(STOPPED, secs(80))).await.unwrap();

    if matches!(work, Work::Message | Work::Init) {
        net.stop("b").await;
        let store = Store::of(&net.node("a")).unwrap();
        for key in 0..count {
            let stored = store.deliver(Bell::of(key), |to| to.ring());
            net.run_on("a", stored).await.unwrap();
        }
    } else {
        for_keys(&net, "a", count, async |key| plan(key, secs(10)).await).await;
        sleep(secs(5)).await;
        if work == Work::JobResult {
            net.kill("b");
        } else {
            net.stop("b").await;
        }
    }
    sleep(secs(10)).await;
    host(&net, "c", work, limit).await;

    sleep_until(due - secs(5)).await;
    let called = net.run_on("a", plan(RUNNING, secs(8))).await;
    assert_eq!(called, Ok(()), "{count} of {limit}: {work:?}");
    sleep_until(due + secs(5)).await;
    assert!(running(&net, "c") <= limit, "{count} of {limit}: {work:?}");
    let mut rung = RUNG.take();
    rung.sort_unstable();
    (rung, net)
}

async fn all_ring(work: Work, count: u64, limit: usize) {
    let (rung, net) = rung_beside(work, count, limit).await;
    assert_eq!(rung, [STOPPED, RUNNING], "{count} of {limit}: {work:?}");
    assert_eq!(events(&net, "c", EventKind::EntityUnavailable), 0);
}

#[tokio::test(start_paused = true)]
async fn timers_and_alarms_that_hang_together_leave_room_for_calls() {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    host(&net, "b", Work::Timer, usize::MAX).await;
    let work = |key| [Work::Timer, Work::Alarm][key as usize % 2];
    let plan = async |key| Bell::of(key).plan(work(key), secs(10)).await;
    for_keys(&net, "a", 80, plan).await;
    net.stop("b").await;
    host(&net, "c", Work::Timer, 40).await;
    sleep(secs(60)).await;

    assert!((36..=38).contains(&running(&net, "c")));
    let call = async { Bell::of(RUNNING).plan(Work::Timer, secs(1)).await };
    assert_eq!(net.run_on("a", call).await, Ok(()));
}

async fn only_stopped_ones_wait(work: Work, count: u64, limit: usize) {
    let (rung, net) = rung_beside(work, count, limit).await;
    assert_eq!(rung, [RUNNING], "{count} of {limit}: {work:?}");
    sleep(secs(30)).await;
    assert!(events(&net, "c", EventKind::EntityUnavailable) > 0);
}

#[tokio::test(start_paused = true)]
async fn contract_c86_timers_that_hang_stop_no_other_timer() {
    let all = vec![49, 50, 51, 89];
    for count in quick_or_thorough(vec![50], all) {
        all_ring(Work::Timer, count, 100).await;
    }
}

#[tokio::test(start_paused = true)]
async fn timers_that_hang_stop_no_other_timer_with_a_small_limit_or_none() {
    for (count, limit) in [
        (1, 3),
        (8, 10),
        quick_or_thorough((1, usize::MAX), (500, usize::MAX)),
    ] {
        all_ring(Work::Timer, count, limit).await;
    }
}

#[tokio::test(start_paused = true)]
async fn alarms_that_hang_stop_no_other_alarm() {
    all_ring(Work::Alarm, 8, 10).await;
}

#[tokio::test(start_paused = true)]
async fn messages_that_hang_stop_no_timer() {
    all_ring(Work::Message, 8, 10).await;
}

#[tokio::test(start_paused = true)]
async fn results_of_jobs_that_hang_stop_no_timer() {
    all_ring(Work::JobResult, 8, 10).await;
}

#[tokio::test(start_paused = true)]
async fn inits_that_hang_stop_no_timer() {
    all_ring(Work::Init, 8, 10).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c86_more_timers_that_hang_than_fit_stop_no_call_and_no_running_entity() {
    let all = vec![(1, 2), (90, 100), (99, 100), (100, 100), (500, 100)];
    for (count, limit) in quick_or_thorough(vec![(1, 2), (12, 10)], all) {
        only_stopped_ones_wait(Work::Timer, count, limit).await;
    }
}

#[tokio::test(start_paused = true)]
async fn more_alarms_that_hang_than_fit_stop_no_call_and_no_running_entity() {
    only_stopped_ones_wait(Work::Alarm, 12, 10).await;
}

#[tokio::test(start_paused = true)]
async fn more_inits_that_hang_than_fit_stop_no_call_and_no_running_entity() {
    only_stopped_ones_wait(Work::Init, 30, 10).await;
}
