//! The part of the load with jobs.

use std::error::Error;
use std::time::Duration;

use futures_util::future::join_all;
use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;

use super::load::{Answer, RUN, Tally, pause, report, value};
use super::value::Value;

const OWNERS: u32 = 4;

/// The pause before each look at an owner, and before the second attempt of a job.
const DELAY: Duration = Duration::from_millis(100);

#[derive(Default, Serialize, Deserialize)]
struct Owner {
    steps: Tally,
    results: Tally,
    /// The run that has finished the last job.
    worker: u32,
}

/// The result of a job, with the runs that have started and finished it.
#[derive(Serialize, Deserialize)]
struct Done {
    caller: u32,
    worker: u32,
    value: Value,
}

#[noex::server(entity, durable, protocol = "release-owner")]
impl Owner {
    fn init(_key: u32) -> Self {
        Self::default()
    }

    #[call]
    fn begin(&self, caller: u32, value: Value, cx: &mut Context<Self>) {
        cx.job().work(caller, value);
    }

    #[job(then = finished, timeout = Duration::from_secs(60))]
    async fn work(caller: u32, value: Value, job: Job<Self>) -> Result<Done, Failure> {
        let owner = job.owner();
        let value = job
            .step("count", |id| owner.count_step(caller, value).id(&id))
            .await?;
        // A queue that moves then has jobs with a stored step, which the other release continues.
        if job.attempt() == 1 {
            return Err(Failure::after(DELAY, "each job fails once"));
        }
        Ok(Done {
            caller,
            worker: *RUN,
            value,
        })
    }

    #[call]
    fn count_step(&mut self, caller: u32, value: Value) -> Value {
        self.steps.add(caller, value.clone());
        value
    }

    #[cast]
    fn finished(&mut self, _id: JobId, result: Result<Done, JobError>) {
        let done = result.expect("no job gives up");
        self.results.add(done.caller, done.value);
        self.worker = done.worker;
    }

    /// Returns the tallies of the steps and of the results.
    #[call]
    fn get(&self) -> (Answer, Answer) {
        let mut results = self.results.answer();
        results.by = self.worker;
        (self.steps.answer(), results)
    }
}

pub(crate) async fn host() -> Result<(), Box<dyn Error>> {
    Owner::host(()).min_hosts(3).await?;
    Ok(())
}

/// Lets each owner run one job after the other, until the node stops.
pub(crate) async fn call() {
    join_all((0..OWNERS).map(call_owner)).await;
}

async fn call_owner(key: u32) {
    let mut count = 0;
    while pause().await {
        count += 1;
        match run_job(key, count).await {
            Ok((steps, results)) => {
                report("step", key, Ok(steps));
                report("job", key, Ok(results));
            }
            Err(error) => report("job", key, Err(error)),
        }
    }
}

/// Starts a job, and waits until its owner has `count` results of this run.
async fn run_job(key: u32, count: u64) -> Result<(Answer, Answer), CallError> {
    let owner = Owner::of(key);
    owner.begin(*RUN, value()).await?;
    loop {
        tokio::time::sleep(DELAY).await;
        let (steps, results) = owner.get().await?;
        if results
            .counts
            .get(&RUN)
            .is_some_and(|ended| *ended >= count)
        {
            return Ok((steps, results));
        }
    }
}
