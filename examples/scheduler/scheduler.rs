//! `Scheduler`: a durable entity with a recurring timer for each schedule.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::time::Duration;

use noex::job::{Every, Failure, Job, JobError, JobId};
use noex::prelude::*;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Scheduler {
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
