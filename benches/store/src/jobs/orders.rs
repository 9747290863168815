//! Compares orders with the workflows of DBOS. An *order* is a call to a new entity, a job with
//! empty steps, and its stored result.

use std::sync::atomic::{AtomicU64, Ordering};

use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;
use noex_core::task::within;

use super::owner::TIMEOUT;
use super::peer::Peer;
use crate::rounds::{CALLERS, header, line, medians, rate, scaled};
use crate::scratch_store::ScratchStore;

const ROUNDS: usize = 5;
const STEP_SIZE: usize = 100;

static LAST_KEY: AtomicU64 = AtomicU64::new(0);

#[derive(Default, Serialize, Deserialize)]
struct Order {
    steps: Option<u64>,
    #[serde(skip)]
    caller: Option<ReplyTo<()>>,
}

#[noex::server(entity, durable, protocol = "order")]
impl Order {
    fn init(_key: u64) -> Self {
        Self::default()
    }

    /// Answers when the result is stored.
    #[call]
    fn place(&mut self, steps: u64, reply: ReplyTo<()>, cx: &mut Context<Self>) {
        self.caller = Some(reply);
        cx.job().fulfil(steps);
    }

    #[job(then = fulfilled, timeout = TIMEOUT)]
    async fn fulfil(steps: u64, job: Job<Self>) -> Result<u64, Failure> {
        for step in 0..steps {
            let work = async |_id| Ok::<_, Failure>("x".repeat(STEP_SIZE));
            job.step(format!("step {step}"), work).await?;
        }
        Ok(steps)
    }

    #[cast]
    fn fulfilled(&mut self, _id: JobId, result: Result<u64, JobError>) {
        self.steps = Some(result.unwrap());
        self.caller.take().unwrap().send(());
    }
}

pub(crate) async fn measure(scratch: &ScratchStore) {
    let (ScratchStore::Postgres(server), Some(dbos)) = (scratch, Peer::find("dbos")) else {
        return;
    };
    let (node, _store, _spy) = scratch.start_node().await;
    within(node.local(), async { Order::host(()).await.unwrap() }).await;

    header("PostgreSQL: orders", ["noex", "DBOS"]);
    let long = scaled(2_000, 20);
    for (work, [callers, count, steps], unit, goal) in [
        ("orders/s, 256 callers", [CALLERS, 5_120, 3], 1, "≥ 8"),
        ("orders/s, one after the other", [1, 500, 3], 1, "≥ 0.75"),
        ("steps/s, in one job with 2,000", [1, 2, long], long, "≥ 1"),
    ] {
        let count = scaled(count, callers);
        let own = || {
            rate(callers, |_| {
                within(node.local(), place(count / callers, steps))
            })
        };
        own().await;
        let rates = medians(ROUNDS, async || {
            [
                own().await,
                dbos.rate(server, [callers, count, steps]).await,
            ]
        });
        line(work, rates.await.map(|rate| rate * unit as f64), goal);
    }
    node.stop().await;
}

async fn place(count: u64, steps: u64) -> u64 {
    for _order in 0..count {
        let order = Order::of(LAST_KEY.fetch_add(1, Ordering::Relaxed));
        order.place(steps).timeout(TIMEOUT).await.unwrap();
    }
    count
}
