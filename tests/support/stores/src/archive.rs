//! `Archive`: a durable entity whose entries, messages and jobs have values of 2 MiB.

use std::future::pending;
use std::sync::LazyLock;
use std::time::Duration;

use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;
use rand::distr::{Alphanumeric, SampleString};

/// The rest of 2 MiB is for the encoding of a cast or a job.
pub const SIZE: usize = (2 << 20) - 2_048;

/// PostgreSQL can't compress it.
static VALUE: LazyLock<String> = LazyLock::new(|| {
    let block = Alphanumeric.sample_string(&mut rand::rng(), SIZE / 64);
    block.repeat(64)
});

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    pub visits: u32,
    pub results: u32,
    pub cancelled: u32,
}

#[derive(Default, Serialize, Deserialize)]
pub struct Archive {
    counts: Counts,
    jobs: Vec<JobId>,
}

#[noex::server(entity, durable, protocol = "archive", log = String, vis = pub)]
impl Archive {
    /// With `do_jobs_hang`, no job gets to its step.
    fn init(_key: u32, _do_jobs_hang: bool) -> Self {
        Self::default()
    }

    #[call]
    const fn visit(&mut self) -> Counts {
        self.counts.visits += 1;
        self.counts
    }

    /// Stores an entry, a message for the reader `number`, and a job.
    #[call]
    fn fill(&mut self, number: u32, cx: &mut Context<Self>) {
        cx.append(VALUE.clone());
        cx.deliver(Reader::of(number)).read(VALUE.clone());
        self.jobs.push(cx.job().copy(VALUE.clone()));
    }

    #[call]
    fn cancel_last(&mut self, count: usize, cx: &mut Context<Self>) {
        for id in self.jobs.split_off(self.jobs.len() - count) {
            cx.cancel_job(id);
        }
    }

    /// Follows the log up to the entry `last`, and trims it. Returns the size of these entries.
    #[call]
    async fn drain(&self, last: u64, cx: &mut Context<Self>) -> usize {
        let mut follow = cx.log().follow(0);
        let mut size = 0;
        for _ in 0..last {
            let (_, entry) = follow.recv().await.unwrap().unwrap();
            size += entry.len();
        }
        cx.trim_log(last + 1);
        size
    }

    #[job(then = finished, timeout = Duration::from_hours(1))]
    async fn copy(input: String, job: Job<Self>) -> Result<String, Failure> {
        if job.shared() {
            pending::<()>().await;
        }
        job.step("copy", async |_id| Ok::<_, Failure>(input)).await
    }

    #[cast]
    fn finished(&mut self, _id: JobId, result: Result<String, JobError>) {
        match result {
            Ok(output) => self.counts.results += u32::from(output.len() == SIZE),
            Err(error) => self.counts.cancelled += u32::from(error == JobError::Cancelled),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub struct Reader {
    size: usize,
}

#[noex::server(entity, durable, protocol = "reader", vis = pub)]
impl Reader {
    const fn init(_number: u32) -> Self {
        Self { size: 0 }
    }

    #[call]
    const fn size(&self) -> usize {
        self.size
    }

    #[cast]
    fn read(&mut self, value: String) {
        self.size += value.into_bytes().len();
    }
}
