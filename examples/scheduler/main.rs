//! Periodic jobs that survive a crash. Their data is in the file `scheduler.redb`.
//!
//! Run `cargo run --example scheduler`, or give it your own jobs, each with a period in seconds or
//! a cron expression in UTC: `cargo run --example scheduler -- mail=5 'backup=0 3 * * *'`.
//!
//! `kill -9` the program after it logs `job started`, and start it again: the job is retried, so it
//! must be safe to run more than once. The runs that were due in between become one.
//!
//! In a cluster, each run is started once, on any node. Start the nodes as
//! `examples/bank/README.md` does. The schedules are those of the node that has started last.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::time::Duration;

use noex::job::{Every, Failure, Job, JobError, JobId};
use noex::prelude::*;
use noex::store::Store;

#[noex::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut lines: Vec<String> = std::env::args().skip(1).collect();
    if lines.is_empty() {
        lines = vec!["mail=2".into(), "backup=* * * * *".into()];
    }
    let node = Node::current().ok_or("no node")?;
    // The node already has a store if `NOEX_STORE` is set.
    if Store::of(&node).is_err() {
        node.open_store("file:scheduler.redb").await?;
    }
    Scheduler::host(()).await?;
    Scheduler::of("main").set(lines).once().await??;
    tracing::info!("scheduler started");
    shutdown_signal().await;
    Ok(())
}

#[derive(Default, Serialize, Deserialize)]
struct Scheduler {
    /// Each name has a recurring timer.
    names: BTreeSet<String>,
    running: BTreeMap<String, JobId>,
    runs: u64,
}

#[noex::server(entity, durable, protocol = "scheduler")]
impl Scheduler {
    fn init(_key: String) -> Self {
        Self::default()
    }

    /// Replaces the schedules. `repeat` keeps a timer's next time, so no run is skipped.
    #[call]
    fn set(&mut self, lines: Vec<String>, cx: &mut Context<Self>) -> Result<(), String> {
        let schedules = parse(&lines).map_err(|error| error.to_string())?;
        for name in &self.names {
            if !schedules.contains_key(name) {
                cx.unschedule(name);
            }
        }
        self.names = schedules.keys().cloned().collect();
        for (name, every) in schedules {
            cx.repeat(&name, every).start_run(name);
        }
        Ok(())
    }

    #[cast]
    fn start_run(&mut self, name: String, cx: &mut Context<Self>) {
        if self.running.contains_key(&name) {
            tracing::warn!(name, "job is still running: skipping this run");
            return;
        }
        self.runs += 1;
        let id = cx.job().perform(name.clone(), self.runs);
        self.running.insert(name, id);
    }

    /// Replace this with your own work.
    #[job(
        then = finished,
        timeout = Duration::from_mins(10),
        give_up_after = Duration::from_hours(1),
        keep = Duration::from_hours(72),
        attempts = 5
    )]
    async fn perform(name: String, run: u64, job: Job<Self>) -> Result<(), Failure> {
        tracing::info!(name, run, attempt = job.attempt(), "job started");
        tokio::time::sleep(Duration::from_millis(500)).await;
        tracing::info!(name, run, "job finished");
        Ok(())
    }

    /// noex has already logged a job that gives up.
    #[cast]
    fn finished(&mut self, id: JobId, _result: Result<(), JobError>) {
        self.running.retain(|_name, running| *running != id);
    }
}

fn parse(lines: &[String]) -> Result<BTreeMap<String, Every>, Box<dyn Error>> {
    let mut schedules = BTreeMap::new();
    for line in lines {
        let (name, when) = line
            .split_once('=')
            .ok_or("write NAME=SECONDS or NAME=CRON")?;
        let every = match when.parse() {
            Ok(seconds) => Every::period(Duration::from_secs(seconds))?,
            Err(_) => Every::cron(when, "UTC")?,
        };
        schedules.insert(name.into(), every);
    }
    Ok(schedules)
}
