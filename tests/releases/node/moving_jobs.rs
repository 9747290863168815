//! Jobs with `limit = 1` and a long step, for a queue that moves between nodes of two releases.
//!
//! Each node starts one job, which has the number of its run. The nodes share their working folder.
//! They append what the jobs do to the file `journal`, and a long step lasts until `go` exists.

use std::error::Error;
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::time::Duration;

use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;
use noex::store::{MessageFilter, Store};
use tokio::time::sleep;

use super::auxiliary::wait_until;
use super::load::RUN;
use super::stored::TIMEOUT;

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

const WORKSHOP: &str = "release-workshop";
const KEY: &str = "only";

#[derive(Default, Serialize, Deserialize)]
struct Workshop {
    results: Vec<Option<u32>>,
}

/// Records when an attempt ends, also if it is interrupted.
struct Running(u32);

#[noex::server(entity, durable, protocol = "release-workshop")]
impl Workshop {
    fn init(_key: String) -> Self {
        Self::default()
    }

    #[call]
    fn begin(&self, number: u32, cx: &mut Context<Self>) {
        cx.job().repair(number);
    }

    #[job(then = finished, timeout = Duration::from_secs(600), limit = 1)]
    async fn repair(number: u32, job: Job<Self>) -> Result<u32, Failure> {
        let _running = Running::begin(number);
        for name in ["first", "long", "last"] {
            job.step(name, |_id| work(number, name)).await?;
        }
        Ok(number)
    }

    #[cast]
    fn finished(&mut self, _id: JobId, result: Result<u32, JobError>) {
        self.results.push(result.ok());
    }
}

impl Running {
    fn begin(number: u32) -> Self {
        record(number, "attempt begins");
        Self(number)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        record(self.0, "attempt ends");
    }
}

async fn work(number: u32, step: &str) -> Result<u32, Failure> {
    record(number, &format!("step {step}"));
    while step == "long" && !Path::new("go").exists() {
        sleep(Duration::from_millis(20)).await;
    }
    Ok(number)
}

fn record(number: u32, event: &str) {
    // With a single write, the lines of two nodes don't mix.
    let line = format!("job {number}: {event} on n{}\n", *RUN);
    let mut journal = File::options()
        .create(true)
        .append(true)
        .open("journal")
        .expect("the test has made the folder");
    journal
        .write_all(line.as_bytes())
        .expect("the disk has room");
}

pub(crate) async fn run(task: &str) -> Outcome {
    Workshop::host(()).await?;
    Workshop::of(KEY).begin(*RUN).timeout(TIMEOUT).await?;
    println!("ready");
    match task {
        "moving-jobs-serve" => {
            shutdown_signal().await;
            Ok(())
        }
        "moving-jobs-check" => check_results().await,
        other => Err(format!("there is no task `{other}`").into()),
    }
}

/// Checks that the result of this run's job, and that of each earlier run, arrives once.
async fn check_results() -> Outcome {
    let store = Store::current()?;
    let jobs = MessageFilter::jobs(WORKSHOP, "repair");
    wait_until(async || Ok(store.count_messages(&jobs).await? == 0)).await?;
    let results = MessageFilter::new(WORKSHOP);
    wait_until(async || Ok(store.count_messages(&results).await? == 0)).await?;

    let mut workshop = store
        .read::<Workshop>(KEY)
        .await?
        .ok_or("the workshop has no state")?;
    workshop.results.sort_unstable();
    assert_eq!(workshop.results, Vec::from_iter((0..=*RUN).map(Some)));
    Ok(())
}
