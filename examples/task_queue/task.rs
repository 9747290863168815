//! `Task`: a durable entity that runs one job, and keeps its result for a day. Replace `Work` and
//! `perform` with your own tasks.

use std::time::Duration;

use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Task {
    is_submitted: bool,
    result: Option<Result<String, JobError>>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Work {
    Easy,
    Flaky,
    Poison,
    Stuck,
}

#[noex::server(entity, durable, protocol = "task")]
impl Task {
    fn init(_number: u64) -> Self {
        Self::default()
    }

    /// Ignores a task whose number is in use.
    #[call]
    fn submit(&mut self, work: Work, cx: &mut Context<Self>) {
        if !self.is_submitted {
            self.is_submitted = true;
            cx.job().perform(work);
        }
    }

    /// Four tasks run at once, all on one node. Without `limit`, they spread over the cluster. An
    /// error, a panic or a time-out uses up one of the `attempts`; a crash or a move does not.
    #[job(
        then = finished,
        timeout = Duration::from_secs(30),
        give_up_after = Duration::from_hours(24),
        keep = Duration::from_hours(72),
        limit = 4,
        attempts = 3
    )]
    #[expect(clippy::panic, reason = "shows what a bug in a task does")]
    async fn perform(work: Work, job: Job<Self>) -> Result<String, Failure> {
        let attempt = job.attempt();
        tracing::info!(task = job.key(), attempt, "task started");
        tokio::time::sleep(Duration::from_millis(100)).await;
        match work {
            Work::Flaky if attempt < 3 => Err("the mail server is busy".into()),
            Work::Stuck if attempt == 1 => std::future::pending().await,
            Work::Poison => panic!("this task has a bug"),
            Work::Easy | Work::Flaky | Work::Stuck => Ok(format!("done in attempt {attempt}")),
        }
    }

    #[cast]
    fn finished(&mut self, _id: JobId, result: Result<String, JobError>, cx: &mut Context<Self>) {
        self.result = Some(result);
        cx.schedule("forget", Duration::from_hours(24)).forget();
    }

    #[cast]
    fn forget(&self, cx: &mut Context<Self>) {
        cx.delete_state();
    }

    #[call]
    fn result(&self) -> Option<Result<String, JobError>> {
        self.result.clone()
    }
}
