//! Work that is stored with a time which the reader's clock has not reached.

use std::cell::Cell;
use std::panic::resume_unwind;
use std::time::Duration;

use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;
use noex::store::{MessageFilter, MessageStatus};
use noex::testing::{TestCluster, cluster, delivered};
use noex_testkit::{eventually_within, quick_or_thorough};
use tokio::time::{advance, pause, resume, sleep};

use crate::lab::{millis, secs, store_of};

// All nodes of a test run on one thread.
thread_local! {
    static IS_BROKEN: Cell<bool> = const { Cell::new(false) };
    static FINISHED: Cell<u32> = const { Cell::new(0) };
}

#[derive(Serialize, Deserialize)]
struct Relay;

#[noex::server(entity, durable, protocol = "relay")]
impl Relay {
    fn init(_key: u64) -> Self {
        Self
    }

    #[call]
    fn send(&self, cx: &mut Context<Self>) {
        cx.deliver(Self::of(1)).receive();
    }

    /// Starts a job, which `rest` others follow. It waits for `delay` after a failure.
    #[call]
    fn begin(&self, rest: u32, delay: Duration, cx: &mut Context<Self>) {
        cx.job().pass(rest, delay);
    }

    #[call]
    fn set_timer(&self, cx: &mut Context<Self>) {
        cx.schedule("timer", secs(600)).receive();
    }

    #[cast]
    fn receive(&self) {
        if IS_BROKEN.get() {
            resume_unwind(Box::new("on purpose"));
        }
        FINISHED.set(FINISHED.get() + 1);
    }

    #[job(then = passed, timeout = secs(30), limit = 1)]
    async fn pass(rest: u32, delay: Duration, job: Job<Self>) -> Result<u32, Failure> {
        if IS_BROKEN.get() {
            return Err(Failure::after(delay, "busy"));
        }
        job.step("pass", async |_id| Ok::<_, Failure>(rest)).await
    }

    #[cast]
    fn passed(&self, _id: JobId, rest: Result<u32, JobError>, cx: &mut Context<Self>) {
        match rest.unwrap() {
            0 => self.receive(),
            rest => self.begin(rest - 1, Duration::ZERO, cx),
        }
    }
}

async fn start_on_file(net: &TestCluster, url: &str, ahead: Duration) {
    net.set_clock_offset("a", ahead);
    net.start("a").await.open_store(url).await.unwrap();
    net.run_on("a", Relay::host(())).await.unwrap();
}

#[tokio::test]
async fn on_a_file_what_has_failed_under_a_clock_that_was_ahead_keeps_its_delay() {
    let folder = tempfile::tempdir().unwrap();
    let url = format!("file:{}", folder.path().join("store").display());
    let hour = Duration::from_hours(1);
    let net = cluster(0).await;

    IS_BROKEN.set(true);
    start_on_file(&net, &url, 24 * hour).await;
    let relay = Relay::of(0);
    for delay in [secs(1), hour] {
        let begin = relay.begin(0, delay).timeout(secs(60));
        net.run_on("a", begin).await.unwrap();
    }
    net.run_on("a", relay.send()).await.unwrap();
    eventually_within(secs(60), "all three have failed", async || {
        let backlog = store_of(&net).backlog().await.unwrap();
        backlog.iter().map(|kind| kind.retried).sum::<u64>() == 3
    })
    .await;
    net.stop("a").await;

    IS_BROKEN.set(false);
    start_on_file(&net, &url, Duration::ZERO).await;
    eventually_within(secs(60), "two are retried", async || FINISHED.get() == 2).await;

    let jobs = MessageFilter::jobs("relay", "pass");
    let jobs = store_of(&net).messages(&jobs, None).await.unwrap();
    let MessageStatus::RetryAt(time) = jobs[0].status else {
        panic!("{jobs:?}");
    };
    let now = std::time::UNIX_EPOCH + net.node("a").local().wall_clock();
    let delay = time.duration_since(now).unwrap();
    // Its jitter is up to five minutes.
    assert!(
        (hour - secs(120)..hour + secs(300)).contains(&delay),
        "{delay:?}"
    );
}

/// Lets a job, a message and a timer fail on "a" while its clock is a day ahead, and corrects it.
async fn fail_ahead_and_correct(net: &TestCluster) {
    net.run_on("a", Relay::of(2).set_timer()).await.unwrap();
    IS_BROKEN.set(true);
    net.set_clock_offset("a", Duration::from_hours(24));
    let relay = Relay::of(0);
    let begin = relay.begin(0, secs(1)).timeout(secs(60));
    net.run_on("a", begin).await.unwrap();
    net.run_on("a", relay.send()).await.unwrap();
    eventually_within(secs(60), "all three have failed", async || {
        let backlog = store_of(net).backlog().await.unwrap();
        backlog.iter().map(|kind| kind.retried).sum::<u64>() == 3
    })
    .await;
    net.set_clock_offset("a", Duration::ZERO);
    IS_BROKEN.set(false);
}

async fn start_simulated() -> TestCluster {
    let net = cluster(2).await;
    for name in ["a", "b"] {
        net.open_store(name).await.unwrap();
    }
    net.run_on("a", Relay::host(())).await.unwrap();
    net
}

#[tokio::test(start_paused = true)]
async fn contract_c86_what_has_failed_is_retried_soon_after_a_clock_is_set_back() {
    let net = start_simulated().await;
    fail_ahead_and_correct(&net).await;
    sleep(secs(20)).await;
    assert_eq!(FINISHED.get(), 2, "the timer keeps its time");
    sleep(secs(600)).await;
    assert_eq!(FINISHED.get(), 3);
}

#[tokio::test]
async fn contract_c86_on_a_file_what_has_failed_is_retried_soon_after_a_clock_is_set_back() {
    let folder = tempfile::tempdir().unwrap();
    let url = format!("file:{}", folder.path().join("store").display());
    let net = cluster(0).await;
    start_on_file(&net, &url, Duration::ZERO).await;
    fail_ahead_and_correct(&net).await;

    for (skipped, finished) in [(secs(15), 2), (secs(600), 3)] {
        // The file has a thread of its own, for which a paused clock would not wait.
        pause();
        advance(skipped).await;
        resume();
        eventually_within(secs(60), "they are retried", async || {
            FINISHED.get() == finished
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_behind_does_not_shorten_the_delays_of_one_that_is_ahead() {
    let net = start_simulated().await;
    net.set_clock_offset("a", Duration::from_hours(24));
    IS_BROKEN.set(true);
    let relay = Relay::of(0);
    net.run_on("a", relay.begin(0, secs(600))).await.unwrap();
    sleep(secs(2)).await;
    IS_BROKEN.set(false);
    sleep(secs(40)).await;
    assert_eq!(FINISHED.get(), 0);
}

#[tokio::test(start_paused = true)]
async fn the_retries_of_an_operator_do_not_wait_for_a_clock_that_was_ahead() {
    let net = start_simulated().await;
    let store = store_of(&net);
    let jobs = MessageFilter::jobs("relay", "pass");
    for hours in [12, 0] {
        net.set_clock_offset("a", Duration::from_hours(hours));
        IS_BROKEN.set(true);
        let relay = Relay::of(hours);
        net.run_on("a", relay.begin(0, secs(600))).await.unwrap();
        sleep(secs(2)).await;
        assert_eq!(store.backlog().await.unwrap()[0].retried, 1, "{hours}");
        IS_BROKEN.set(false);
        assert_eq!(store.park_messages(&jobs).await, Ok(1));
        assert_eq!(store.retry_messages(&jobs).await, Ok(1));
        sleep(secs(5)).await;
        assert_eq!(FINISHED.take(), 1, "{hours}");
    }
}

#[tokio::test(start_paused = true)]
async fn delivered_waits_for_a_job_that_the_result_of_another_one_starts() {
    let net = cluster(2).await;
    for name in ["a", "b"] {
        net.open_store(name).await.unwrap();
    }
    net.run_on("b", Relay::host(())).await.unwrap();
    net.settle().await;

    for ahead in [Duration::ZERO, millis(300)] {
        net.set_clock_offset("b", ahead);
        for _chain in 0..quick_or_thorough(10, 50) {
            let relay = Relay::of(0);
            net.run_on("a", relay.begin(5, secs(1))).await.unwrap();
            net.run_on("a", delivered()).await;
            assert_eq!(FINISHED.take(), 1, "{ahead:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_was_set_back_is_reported_until_it_has_caught_up() {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    net.run_on("a", Relay::host(())).await.unwrap();
    let warnings = || {
        net.node("a")
            .local()
            .event_count(noex_core::EventKind::ClockSkew)
    };

    net.set_clock_offset("a", secs(200));
    net.run_on("a", Relay::of(0).set_timer()).await.unwrap();
    sleep(secs(20)).await;
    assert_eq!(warnings(), 0);

    net.set_clock_offset("a", Duration::ZERO);
    sleep(secs(200)).await;
    let count = warnings();
    assert!((1..=4).contains(&count), "{count}");
    sleep(secs(600)).await;
    assert_eq!(warnings(), count);
}
