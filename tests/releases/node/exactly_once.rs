//! The part of the load with request ids, durable messages and jobs.

use std::error::Error;
use std::time::Duration;

use futures_util::future::join_all;
use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;

use super::load::{Answer, RUN, Tally, pause, report, value};
use super::value::Value;

/// The number of senders. The recipient of a sender has the key of that sender plus this number.
const SENDERS: u32 = 6;

/// The number of senders that also own jobs.
const OWNERS: u32 = 4;

/// The pause before each look at a party, and before the second attempt of a job.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A sender or a recipient. They have one type, because each type makes a handover longer.
#[derive(Default, Serialize, Deserialize)]
struct Party {
    key: u32,
    tally: Tally,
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

#[noex::server(entity, durable, protocol = "release-party")]
impl Party {
    fn init(key: u32) -> Self {
        Self {
            key,
            ..Self::default()
        }
    }

    #[call]
    fn add(&mut self, run: u32, value: Value, cx: &mut Context<Self>) -> Answer {
        let recipient = Self::of(self.key + SENDERS);
        cx.deliver(recipient).take(run, value.clone());
        self.tally.add(run, value)
    }

    #[cast]
    fn take(&mut self, run: u32, value: Value) {
        self.tally.add(run, value);
    }

    #[call]
    fn get(&self) -> Answer {
        self.tally.answer()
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
            return Err(Failure::after(POLL_INTERVAL, "each job fails once"));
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
    fn job_tallies(&self) -> (Answer, Answer) {
        let mut results = self.results.answer();
        results.by = self.worker;
        (self.steps.answer(), results)
    }
}

pub(crate) async fn host() -> Result<(), Box<dyn Error>> {
    Party::host(()).min_hosts(3).await?;
    Ok(())
}

/// Calls each sender and each owner until the node stops.
pub(crate) async fn call() {
    let senders = join_all((0..SENDERS).map(call_sender));
    let owners = join_all((0..OWNERS).map(call_owner));
    tokio::join!(senders, owners);
}

async fn call_sender(key: u32) {
    let sender = Party::of(key);
    let mut count = 0_u64;
    let mut previous = None;
    while pause().await {
        // The sender may have moved to a node of the other release since it handled this id.
        if let Some(previous) = &previous {
            let repeated = sender.add(*RUN, value()).id(&(*RUN, count)).await;
            assert_eq!(&repeated, previous);
        }
        count += 1;
        let answer = sender.add(*RUN, value()).id(&(*RUN, count)).await;
        report("once", key, answer.clone());
        report("delivered", key, wait_for_message(key, count).await);
        previous = Some(answer);
    }
}

/// Waits until the recipient of a sender has handled `count` messages of this run.
async fn wait_for_message(key: u32, count: u64) -> Result<Answer, CallError> {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let answer = Party::of(key + SENDERS).get().await?;
        if answer
            .counts
            .get(&RUN)
            .is_some_and(|handled| *handled >= count)
        {
            return Ok(answer);
        }
    }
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
    let owner = Party::of(key);
    owner.begin(*RUN, value()).await?;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let (steps, results) = owner.job_tallies().await?;
        if results
            .counts
            .get(&RUN)
            .is_some_and(|ended| *ended >= count)
        {
            return Ok((steps, results));
        }
    }
}
