//! What a mailbox that outlives its process means for the next start.

#![expect(clippy::panic, reason = "the servers fail on purpose")]

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use noex::prelude::*;
use noex::supervisor::PartitionSupervisor;
use noex::testing::node;
use test_servers::log::Log;
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone, Default)]
struct Count(Arc<AtomicU32>);

impl Count {
    fn add(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    fn get(&self) -> u32 {
        self.0.load(Ordering::Relaxed)
    }
}

struct Manager {
    done: u32,
}

#[noex::server]
impl Manager {
    const fn init() -> Self {
        Self { done: 0 }
    }

    #[cast]
    async fn run(&mut self, job: u32) {
        if Worker::at("worker").work(job).await.is_ok() {
            self.done += 1;
        }
    }

    #[call]
    const fn settings(&self) {}

    #[call]
    const fn done(&self) -> u32 {
        self.done
    }
}

struct Worker;

#[noex::server]
impl Worker {
    async fn init(starts: Count, asks: bool) -> Result<Self, CallError> {
        starts.add();
        if asks {
            Manager::at("manager").settings().await?;
        }
        Ok(Self)
    }

    #[call]
    fn work(&self, job: u32) {
        assert_ne!(job, 0, "a bad job");
    }
}

/// Gives a manager 100 jobs, of which the first is bad. Returns the starts of its worker.
async fn manage_jobs(worker_asks: bool) -> Count {
    let starts = Count::default();
    let counted = starts.clone();
    let worker = move || Worker::start((counted.clone(), worker_asks)).name("worker");
    Supervisor::builder()
        .child(ChildSpec::new("manager", || {
            Manager::start(()).name("manager")
        }))
        .child(ChildSpec::new("worker", worker))
        .start()
        .await
        .unwrap();
    for job in 0..100 {
        Manager::at("manager").run(job).unwrap();
    }
    starts
}

#[tokio::test(start_paused = true)]
async fn contract_c89_a_restart_that_waits_for_its_caller_is_no_deadlock() {
    let (log, _guard) = Log::start();
    let _net = node().await;
    let starts = manage_jobs(true).await;
    sleep(SECOND / 2).await;
    assert_eq!(log.lines("event=deadlock"), [""; 0]);

    let began = Instant::now();
    Worker::at("worker").work(1).await.unwrap();
    assert_eq!(began.elapsed(), Duration::ZERO);
    assert_eq!(starts.get(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_gets_its_settings_as_arguments_loses_only_the_bad_job() {
    let _net = node().await;
    manage_jobs(false).await;
    assert_eq!(Manager::at("manager").done().await, Ok(99));
}

/// Polls once a second, and casts to itself when it starts.
struct Poller {
    polls: Count,
}

#[noex::server]
impl Poller {
    fn init(polls: Count, cx: &mut Context<Self>) -> anyhow::Result<Self> {
        cx.this().rest(Duration::ZERO)?;
        poll_again(cx);
        Ok(Self { polls })
    }

    #[cast]
    fn polled(&self, cx: &mut Context<Self>) {
        self.polls.add();
        poll_again(cx);
    }

    #[cast]
    async fn rest(&self, time: Duration) {
        sleep(time).await;
    }

    #[cast]
    fn crash(&self) {
        panic!("asked to crash");
    }

    /// Starts a second loop, and cancels it when its first result is in the mailbox.
    #[cast]
    async fn start_and_cancel(&self, cx: &mut Context<Self>) {
        let task = cx.cast_when(async { PollerCast::Polled });
        sleep(SECOND / 10).await;
        cx.exit(task, ExitReason::Shutdown);
    }
}

fn poll_again(cx: &Context<Poller>) {
    cx.cast_when(async {
        sleep(SECOND).await;
        PollerCast::Polled
    });
}

#[tokio::test(start_paused = true)]
async fn contract_c89_a_restart_with_a_full_mailbox_can_cast_to_itself_and_runs_one_loop() {
    let _net = node().await;
    let polls = Count::default();
    let counted = polls.clone();
    let capacity = NonZeroUsize::new(4).unwrap();
    let start = move || {
        let start = Poller::start(counted.clone());
        start.name("poller").mailbox_capacity(capacity)
    };
    let builder = Supervisor::builder();
    let child = ChildSpec::new("poller", start);
    let delay = noex::supervisor::RestartDelay {
        first: SECOND,
        max: SECOND,
    };
    builder
        .restart_delay(delay)
        .child(child)
        .start()
        .await
        .unwrap();

    let poller = Poller::at("poller");
    for _ in 0..4 {
        sleep(5 * SECOND).await;
        poller.rest(2 * SECOND).unwrap();
        poller.crash().unwrap();
        sleep(5 * SECOND / 2).await;
        while poller.rest(Duration::ZERO).is_ok() {}
    }

    sleep(5 * SECOND).await;
    let before = polls.get();
    sleep(10 * SECOND).await;
    assert!((9..=10).contains(&(polls.get() - before)));
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_task_delivers_no_result() {
    let _net = node().await;
    let polls = Count::default();
    let poller = Poller::start(polls.clone()).await.unwrap();
    poller.start_and_cancel().unwrap();
    sleep(5 * SECOND / 2).await;
    assert_eq!(polls.get(), 2);
}

#[derive(Serialize, Deserialize)]
struct Greeter {
    greetings: u32,
}

#[noex::server(entity, durable, protocol = "greeter")]
impl Greeter {
    const fn init(_key: u32) -> Self {
        Self { greetings: 0 }
    }

    #[continue_]
    fn begin(&self, cx: &mut Context<Self>) -> anyhow::Result<()> {
        Ok(cx.this().greet()?)
    }

    #[cast]
    const fn greet(&mut self) {
        self.greetings += 1;
    }

    #[cast]
    async fn crash_soon(&self) {
        sleep(SECOND).await;
        panic!("asked to crash");
    }

    #[call]
    const fn greetings(&self) -> u32 {
        self.greetings
    }
}

#[tokio::test(start_paused = true)]
async fn an_entity_that_inherits_a_full_mailbox_can_cast_to_itself() {
    let _net = node().await;
    let capacity = NonZeroUsize::new(4).unwrap();
    Greeter::host(()).mailbox_capacity(capacity).await.unwrap();
    let greeter = Greeter::of(1_u32);
    greeter.greetings().await.unwrap();
    sleep(SECOND).await;

    greeter.crash_soon().unwrap();
    sleep(SECOND / 2).await;
    while greeter.greet().is_ok() {}
    sleep(2 * SECOND).await;
    assert_eq!(greeter.greetings().await, Ok(1 + 4 + 1));
}

/// Panics at each 200th item.
struct Mill(Count);

#[noex::server]
impl Mill {
    const fn init(ground: Count) -> Self {
        Self(ground)
    }

    #[cast]
    async fn grind(&self, item: u32, time: Duration) {
        assert!(!item.is_multiple_of(200), "a bad item");
        if !time.is_zero() {
            sleep(time).await;
        }
        self.0.add();
    }
}

#[tokio::test(start_paused = true)]
async fn a_pool_with_an_intensity_and_a_shutdown_time_loses_only_its_bad_items() {
    let _net = node().await;
    for time in [Duration::ZERO, SECOND / 10] {
        let ground = Count::default();
        let counted = ground.clone();
        let pool = PartitionSupervisor::new("mills").partitions(NonZeroUsize::new(2).unwrap());
        let supervisor = pool
            .builder(move |_index| Mill::start(counted.clone()))
            .intensity(1_000, Duration::from_secs(5))
            .shutdown(Shutdown::Unlimited)
            .start()
            .await
            .unwrap();
        for item in 1..=1_000 {
            Mill::at(pool.any()).grind(item, time).unwrap();
        }
        supervisor.stop().timeout(Duration::MAX).await.unwrap();
        assert_eq!(ground.get(), 995);
    }
}
