//! Measures what a backlog behind a failed message costs another sender of the same receiver, and
//! whether two servers that answer each other slow down.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use noex::prelude::*;
use noex::store::{MessageFilter, Store};
use tokio::sync::Semaphore;
use tokio::time::sleep;

use crate::rounds::{header, line, medians, scaled, time};
use crate::scratch_store::ScratchStore;

const BATCH: u64 = 2_000;
const TIMEOUT: Duration = Duration::from_mins(1);

/// The keys of the sender with the backlog, and of the other one.
const STUCK: u64 = 1;
const OTHER: u64 = 2;

static IS_MENDED: AtomicBool = AtomicBool::new(false);
static HANDLED: AtomicU64 = AtomicU64::new(0);
static PROBES: Semaphore = Semaphore::const_new(0);

#[derive(Serialize, Deserialize)]
struct Mailer(u64);

#[noex::server(entity, durable, protocol = "mailer")]
impl Mailer {
    const fn init(_key: u64) -> Self {
        Self(0)
    }

    #[call]
    fn send_mails(&self, count: u64, cx: &mut Context<Self>) {
        for _ in 0..count {
            cx.deliver(Self::of(0)).mail();
        }
    }

    #[cast]
    fn mail(&mut self) {
        if !IS_MENDED.load(Ordering::Relaxed) {
            std::panic::resume_unwind(Box::new("on purpose"));
        }
        self.0 += 1;
        HANDLED.fetch_add(1, Ordering::Relaxed);
    }

    #[call]
    fn send_probe(&self, cx: &mut Context<Self>) {
        cx.deliver(Self::of(0)).probe();
    }

    #[cast]
    fn probe(&mut self) {
        self.0 += 1;
        PROBES.add_permits(1);
    }

    #[call]
    fn send_questions(&self, count: u64, cx: &mut Context<Self>) {
        for _ in 0..count {
            self.answer(STUCK, OTHER, 2, cx);
        }
    }

    /// Answers `other`, which does the same, until no answer is `left`.
    #[cast]
    fn answer(&self, own: u64, other: u64, left: u8, cx: &mut Context<Self>) {
        if let Some(left) = left.checked_sub(1) {
            cx.deliver(Self::of(other)).answer(other, own, left);
        } else {
            HANDLED.fetch_add(1, Ordering::Relaxed);
        }
    }
}

pub(crate) async fn measure(scratch: &ScratchStore) {
    let (node, store, _spy) = scratch.start_node().await;
    Mailer::host(()).await.unwrap();
    let short = scaled(8_000, 200);
    let idle = probe_when_quiet().await;
    let few = with_backlog(&store, short).await;
    let many = with_backlog(&store, 10 * short).await;
    let title = format!("{}: µs for a message of another sender", scratch.name());
    header(&title, [&(10 * short).to_string(), &short.to_string()]);
    let phases = ["wait", "are discarded", "are retried and handled"];
    for (index, phase) in phases.into_iter().enumerate() {
        let work = format!("while this many messages {phase}");
        line(&work, [many[index], few[index]], "1");
    }
    line("while they wait, against none", [many[0], idle], "1");

    let few = scaled(3_000, 100);
    let rates = medians(3, async || [answer(5 * few).await, answer(few).await]).await;
    let title = format!("{}: two servers answer each other", scratch.name());
    header(&title, [&(5 * few).to_string(), &few.to_string()]);
    line("answers/s, with this many questions at once", rates, "≥ 1");
    node.stop().await;
}

/// Returns the times of a probe while `count` messages wait, are discarded, and are retried.
async fn with_backlog(store: &Store, count: u64) -> [f64; 3] {
    let mails = MessageFilter::new("mailer").sender("mailer", STUCK);
    IS_MENDED.store(false, Ordering::Relaxed);
    fill(count).await;
    let waiting = probe_when_quiet().await;

    assert_eq!(store.park_messages(&mails).await, Ok(count));
    let discard = async { assert_eq!(store.discard_messages(&mails).await, Ok(count)) };
    let discarded = probe_during(discard).await;

    fill(count).await;
    assert_eq!(store.park_messages(&mails).await, Ok(count));
    IS_MENDED.store(true, Ordering::Relaxed);
    HANDLED.store(0, Ordering::Relaxed);
    let retried = probe_during(async {
        assert_eq!(store.retry_messages(&mails).await, Ok(count));
        until_handled(count).await;
    });
    [waiting, discarded, retried.await]
}

async fn fill(count: u64) {
    let sender = Mailer::of(STUCK);
    for first in (0..count).step_by(BATCH as usize) {
        let send = sender.send_mails(BATCH.min(count - first));
        send.timeout(TIMEOUT).await.unwrap();
    }
}

/// Returns the time from the call of a sender to the handler of its message.
async fn probe() -> f64 {
    time(async {
        Mailer::of(OTHER).send_probe().await.unwrap();
        PROBES.acquire().await.unwrap().forget();
    })
    .await
}

async fn probe_when_quiet() -> f64 {
    let [median] = medians(501, async || [probe().await]).await;
    median
}

/// Returns the mean time of the probes that run one after another beside `work`.
async fn probe_during(work: impl Future<Output = ()>) -> f64 {
    let is_done = AtomicBool::new(false);
    let probes = async {
        let mut times = vec![probe().await];
        while !is_done.load(Ordering::Relaxed) {
            times.push(probe().await);
        }
        times.iter().sum::<f64>() / times.len() as f64
    };
    let work = async {
        work.await;
        is_done.store(true, Ordering::Relaxed);
    };
    tokio::join!(probes, work).0
}

/// Returns how many of `count` questions are answered in a second.
async fn answer(count: u64) -> f64 {
    HANDLED.store(0, Ordering::Relaxed);
    let began = Instant::now();
    let asker = Mailer::of(STUCK);
    for first in (0..count).step_by(BATCH as usize) {
        let ask = asker.send_questions(BATCH.min(count - first));
        ask.timeout(TIMEOUT).await.unwrap();
    }
    until_handled(count).await;
    count as f64 / began.elapsed().as_secs_f64()
}

async fn until_handled(count: u64) {
    while HANDLED.load(Ordering::Relaxed) < count {
        sleep(Duration::from_millis(1)).await;
    }
}
