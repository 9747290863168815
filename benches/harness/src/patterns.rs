//! The workloads for queued calls, adapted casts and pools, in one process.

use tokio::sync::oneshot;

use crate::{arg, emit, scaled, timed, tokio_rt, wanted};

/// The number of calls in flight. It fits into the default mailbox of each peer.
const BATCH: u64 = 32;

/// The size of the pool.
const WORKERS: usize = 4;

/// The message type of a sender that knows nothing about its receiver.
pub struct Amount(pub u64);

/// The primitives of a peer. A counter adds each value, and replies to a call with its sum.
pub trait Patterns: 'static {
    const NAME: &'static str;
    type Counter: Send + Sync;
    type Adapted: Send + Sync;
    type Pool: Clone + Send + Sync + 'static;

    fn spawn() -> impl Future<Output = Self::Counter> + Send;
    /// Makes an ordinary call, which waits for room in the mailbox.
    fn sum(counter: &Self::Counter) -> impl Future<Output = u64> + Send;
    /// Sends a call before it returns. The future only waits for the reply.
    fn enqueue(counter: &Self::Counter, add: u64) -> impl Future<Output = u64> + Send;

    /// Returns a reference whose type depends only on [`Amount`].
    fn adapt(counter: &Self::Counter) -> Self::Adapted;
    /// May wait if the peer's default mailbox is bounded.
    fn cast(to: &Self::Adapted, amount: Amount) -> impl Future<Output = ()> + Send;

    /// Starts counters among which the peer spreads calls by their load.
    fn pool(workers: usize) -> impl Future<Output = Self::Pool> + Send;
    fn call_pool(pool: &Self::Pool, add: u64) -> impl Future<Output = u64> + Send;

    /// Runs the workloads, after anything that the peer needs first.
    fn run(workloads: impl Future<Output = ()> + Send + 'static) -> impl Future<Output = ()> {
        async { tokio::spawn(workloads).await.expect("the workloads end") }
    }

    /// Starts a caller.
    fn task(caller: impl Future<Output = ()> + Send + 'static) {
        tokio::spawn(caller);
    }
}

pub fn patterns_main<P: Patterns>() {
    let name = arg("--rt").unwrap_or_else(|| "mt2".into());
    let runtime = tokio_rt(&name);
    runtime.block_on(P::run(async move {
        if wanted("queued") {
            emit(P::NAME, &name, "queued", queued::<P>().await, "calls/s");
        }
        if wanted("adapted") {
            emit(P::NAME, &name, "adapted", adapted::<P>().await, "casts/s");
        }
        for (figure, callers) in [("pool.1", 1), ("pool.64", 64)] {
            if wanted(figure) {
                emit(P::NAME, &name, figure, pool::<P>(callers).await, "calls/s");
            }
        }
    }));
    runtime.shutdown_background();
}

/// Queues a batch of calls, and then awaits their replies, which also show their order.
async fn queued<P: Patterns>() -> f64 {
    let counter = P::spawn().await;
    let mut replies = Vec::new();
    let (seconds, calls) = timed(async {
        let mut calls = 0;
        for _ in 0..scaled(60_000) {
            for _ in 0..BATCH {
                replies.push(P::enqueue(&counter, 1));
            }
            for reply in replies.drain(..) {
                calls += 1;
                assert_eq!(reply.await, calls, "the calls keep their order");
            }
        }
        calls
    })
    .await;
    calls as f64 / seconds
}

async fn adapted<P: Patterns>() -> f64 {
    let counter = P::spawn().await;
    let adapted = P::adapt(&counter);
    let casts = scaled(4_000_000);
    let (seconds, sum) = timed(async {
        for index in 0..casts {
            P::cast(&adapted, Amount(1)).await;
            // Without this, a producer on tokio would keep its own consumer from running.
            if index % 1024 == 1023 {
                tokio::task::yield_now().await;
            }
        }
        P::sum(&counter).await
    })
    .await;
    assert_eq!(sum, casts, "no cast is lost");
    casts as f64 / seconds
}

async fn pool<P: Patterns>(callers: u64) -> f64 {
    let pool = P::pool(WORKERS).await;
    P::call_pool(&pool, 0).await;
    let each = scaled(512_000 / callers);
    let (seconds, ()) = timed(async {
        let mut ends = Vec::new();
        for _ in 0..callers {
            let (ended, end) = oneshot::channel();
            let pool = pool.clone();
            P::task(async move {
                for _ in 0..each {
                    assert!(P::call_pool(&pool, 1).await > 0);
                }
                ended.send(()).expect("the benchmark waits");
            });
            ends.push(end);
        }
        for end in ends {
            end.await.expect("all calls are answered");
        }
    })
    .await;
    (callers * each) as f64 / seconds
}
