//! `Worker`: runs one task at a time. Replace `Work` and `perform` with your own tasks.

use std::time::Duration;

use noex::prelude::*;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::queue::{QUEUE, Queue, QueueClient};

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(30);
/// A worker registers repeatedly, because the queue can restart or lose the connection to it.
const REGISTER_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Work {
    Easy,
    Flaky,
    Poison,
    Stuck,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Attempt {
    /// Gets the outcome. This is not a name, because the next queue uses the same task numbers.
    pub(crate) queue: Pid,
    pub(crate) task: u64,
    pub(crate) number: u32,
    pub(crate) work: Work,
}

/// The output of an attempt, or its error.
pub(crate) type Outcome = Result<String, String>;

pub(crate) struct Worker;

#[noex::server(protocol = "worker")]
impl Worker {
    fn init(cx: &mut Context<Self>) -> Self {
        cx.cast_after(Duration::ZERO, WorkerCast::Register);
        Self
    }

    #[cast]
    fn register(&self, cx: &mut Context<Self>) {
        let _retried_below = QUEUE.add_worker(cx.pid());
        cx.cast_after(REGISTER_INTERVAL, WorkerCast::Register);
    }

    #[cast]
    async fn run(&self, attempt: Attempt, cx: &mut Context<Self>) -> Flow {
        let Attempt { queue, task, .. } = attempt;
        tracing::info!(task, attempt = attempt.number, "task started");
        let outcome = isolate(perform(attempt, cx.node().id().name().to_owned())).await;
        match Queue::at(queue).report(cx.pid(), task, outcome).await {
            Ok(()) => Flow::Continue,
            // If the queue still waits for this attempt, its monitor now makes it retry.
            Err(error) => Flow::Stop(ExitReason::error(format!("cannot report: {error}"))),
        }
    }
}

/// Turns a panic or a time-out into an error. If a panic ended the worker, its supervisor would
/// restart it less and less often, and a few bad tasks would stop the pool.
async fn isolate(work: impl Future<Output = Outcome> + Send + 'static) -> Outcome {
    // The task is aborted when the set is dropped, also if the worker is stopped.
    let mut task = JoinSet::new();
    task.spawn(work);
    match timeout(ATTEMPT_TIMEOUT, task.join_next()).await {
        Ok(Some(Ok(outcome))) => outcome,
        Ok(Some(Err(panic))) => Err(panic.to_string()),
        Ok(None) | Err(_) => Err("timed out".into()),
    }
}

#[expect(clippy::panic, reason = "shows what a bug in a task does")]
async fn perform(Attempt { work, number, .. }: Attempt, node: String) -> Outcome {
    sleep(Duration::from_millis(100)).await;
    match work {
        Work::Flaky if number < 3 => Err("the mail server is busy".into()),
        Work::Stuck if number == 1 => std::future::pending().await,
        Work::Poison => panic!("this task has a bug"),
        Work::Easy | Work::Flaky | Work::Stuck => Ok(format!("done on {node} in attempt {number}")),
    }
}
