//! `Import`: a durable entity that runs a job for each item. One commit can't start more than 8,192
//! jobs, so the import starts a few, and each result starts the next one.

use std::collections::BTreeMap;
use std::time::Duration;

use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;

use super::catalog::Catalog;

const RUNNING_MAX: usize = 50;

/// The items are numbers from 1, such as the rows of an uploaded file, so the state stays small.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Import {
    progress: Progress,
    /// The item of each job, because a `JobError` does not name it.
    running: BTreeMap<JobId, u64>,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Progress {
    pub(crate) items: u64,
    /// Includes the failed items.
    pub(crate) done: u64,
    pub(crate) failed: u64,
}

/// An entry of the log, which has room for any number of failures.
#[derive(Serialize, Deserialize)]
pub(crate) struct FailedItem {
    pub(crate) item: u64,
    pub(crate) reason: String,
}

/// The catalog's refusal is an `Ok` value of the job, because a retry would not help.
type Verdict = Result<(), String>;

#[noex::server(entity, durable, protocol = "import", log = FailedItem)]
impl Import {
    fn init(_id: u64, _catalog: Catalog) -> Self {
        Self::default()
    }

    /// Returns `false` if this import already has another number of items.
    #[call]
    fn begin(&mut self, items: u64, cx: &mut Context<Self>) -> bool {
        if self.progress.items == 0 {
            self.progress.items = items;
            self.refill(cx);
        }
        self.progress.items == items
    }

    /// With `give_up_after`, each job has a result, so the import always ends.
    #[job(then = tally, timeout = Duration::from_secs(30), give_up_after = Duration::from_hours(1))]
    async fn put(item: u64, job: Job<Self>) -> Result<Verdict, Failure> {
        Ok(job.shared().put(item).await?)
    }

    #[cast]
    fn tally(&mut self, id: JobId, result: Result<Verdict, JobError>, cx: &mut Context<Self>) {
        let item = self.running.remove(&id).expect("each job has one result");
        self.progress.done += 1;
        if let Err(reason) = result.unwrap_or_else(|error| Err(error.to_string())) {
            self.progress.failed += 1;
            cx.append(FailedItem { item, reason });
        }
        self.refill(cx);
    }

    #[call]
    const fn progress(&self) -> Progress {
        self.progress
    }

    fn refill(&mut self, cx: &Context<Self>) {
        let next = self.progress.done + self.running.len() as u64 + 1;
        for item in (next..=self.progress.items).take(RUNNING_MAX - self.running.len()) {
            self.running.insert(cx.job().put(item), item);
        }
    }
}

impl Progress {
    pub(crate) const fn is_finished(&self) -> bool {
        self.done == self.items
    }
}
