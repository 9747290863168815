//! Periodic jobs for a cluster. One node runs the scheduler, and the others stand by.
//!
//! Run `cargo run --example scheduler`, or give it your own jobs and their periods in seconds:
//! `cargo run --example scheduler -- backup=60 mail=5`. For a cluster, run each of these nodes in a
//! terminal of its own:
//!
//! ```sh
//! export NOEX_SEEDS=127.0.0.1:4371,127.0.0.1:4372  # in both terminals
//! NOEX_NAME=a NOEX_PORT=4371 cargo run --example scheduler
//! NOEX_NAME=b NOEX_PORT=4372 cargo run --example scheduler
//! ```
//!
//! End the node that logs `job started`, with Ctrl+C or `kill -9`, and the other one takes over.
//! Jobs are due at multiples of their period on the wall clock, so it needs no state to continue.
//!
//! A crash loses the jobs that are running. Runs that are due during a take-over are skipped. Two
//! schedulers can run for a moment, and for as long as the network is split. If a job must not run
//! twice, let it insert its name and `due` as a unique key into your database.

use std::collections::BTreeMap;
use std::error::Error;
use std::num::NonZeroU32;
use std::time::{Duration, UNIX_EPOCH};

use noex::prelude::*;
use noex::supervisor::SupervisorBuilder;
use noex::task::TaskRef;
use tokio::time::{Instant, sleep, timeout_at};

/// How long a stopping scheduler waits for its jobs. The next one starts after 3 s at the latest.
const FINISH_TIMEOUT: Duration = Duration::from_secs(2);

#[noex::main]
async fn main() -> Result<(), ApplicationError> {
    run_application(Program).await
}

struct Program;

impl Application for Program {
    async fn start(&mut self) -> Result<SupervisorBuilder, Box<dyn Error + Send + Sync>> {
        let mut arguments: Vec<String> = std::env::args().skip(1).collect();
        if arguments.is_empty() {
            arguments = vec!["mail=2".into(), "backup=10".into()];
        }
        let jobs: Option<Vec<Job>> = arguments.iter().map(|text| Job::parse(text)).collect();
        let jobs = jobs.ok_or("write each job as NAME=SECONDS, for example backup=60")?;

        // Children stop in reverse order, so the tasks run while the scheduler waits for them.
        let tasks = TaskSupervisor::new("jobs");
        let supervisor = Supervisor::builder().child(tasks.child_spec());
        // Only one process in the cluster can have this name. On other nodes, the child stands by.
        let start =
            move || Scheduler::start((jobs.clone(), tasks.clone())).name(Global("scheduler"));
        Ok(supervisor.child(ChildSpec::new("scheduler", start)))
    }
}

struct Scheduler {
    tasks: TaskSupervisor,
    /// The latest run of each job, by name.
    runs: BTreeMap<String, TaskRef<()>>,
}

#[noex::server]
impl Scheduler {
    fn init(jobs: Vec<Job>, tasks: TaskSupervisor, cx: &mut Context<Self>) -> Self {
        // Without this, `finish` does not run when the supervisor stops the scheduler.
        cx.trap_exit(true);
        tracing::info!("scheduler started");
        for job in jobs {
            schedule(job, Duration::ZERO, cx);
        }
        Self {
            tasks,
            runs: BTreeMap::new(),
        }
    }

    /// Starts a job as a task, so that a slow or panicking job does not affect the others.
    #[info]
    async fn start_run(&mut self, run: Run, cx: &mut Context<Self>) {
        schedule(run.job.clone(), run.due, cx);
        let job = run.job.name.clone();
        if let Some(last) = self.runs.get(&job)
            && cx.node().is_alive(last.pid())
        {
            tracing::warn!(job, "job is still running: skipping this run");
            return;
        }
        match self.tasks.spawn_unlinked(perform(run)).await {
            Ok(task) => {
                self.runs.insert(job, task);
            }
            Err(error) => tracing::warn!(job, %error, "cannot start job: skipping this run"),
        }
    }

    #[terminate]
    async fn finish(&mut self, reason: &ExitReason) {
        let deadline = Instant::now() + FINISH_TIMEOUT;
        while let Some((job, mut task)) = self.runs.pop_first() {
            if timeout_at(deadline, &mut task).await.is_err() {
                tracing::warn!(job, "job did not finish in time: cancelling it");
                task.shutdown(Duration::ZERO).await;
            }
        }
        tracing::info!(%reason, "scheduler stopped");
    }
}

/// Sets a timer for the next run of `job`. It is due after `last`, even if the clock was set back.
fn schedule(job: Job, last: Duration, cx: &Context<Scheduler>) {
    let now = cx.now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let earliest = now.max(last).as_secs() + 1;
    let due = Duration::from_secs(earliest.next_multiple_of(job.period.as_secs()));
    cx.send_after(due - now, Run { job, due });
}

#[derive(Clone)]
struct Job {
    name: String,
    period: Duration,
}

impl Job {
    fn parse(text: &str) -> Option<Self> {
        let (name, seconds) = text.split_once('=')?;
        let seconds: NonZeroU32 = seconds.parse().ok()?;
        Some(Self {
            name: name.into(),
            period: Duration::from_secs(seconds.get().into()),
        })
    }
}

struct Run {
    job: Job,
    /// The time since the Unix epoch.
    due: Duration,
}

/// Replace this with your own work.
async fn perform(Run { job, due }: Run) {
    tracing::info!(job = job.name, due = due.as_secs(), "job started");
    sleep(Duration::from_millis(500)).await;
    tracing::info!(job = job.name, due = due.as_secs(), "job finished");
}
