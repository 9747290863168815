//! A node with jobs that print their steps. It prints "done" when all healthy ones have ended.
//!
//! | `TEST_WORKER` | |
//! |---|---|
//! | `hang` | the second step of each job never ends |
//! | `poison` | one more job overflows the stack |
//! | anything else | all jobs are healthy |

use std::env::var;
use std::error::Error;
use std::future::pending;
use std::time::Duration;

use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;
use test_stores::crashing::crash;
use tokio::time::sleep;

use crate::poisoned::descend;

const JOBS: u64 = 4;

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    // Standard input is closed when the test ends, even if it is killed.
    std::thread::spawn(|| {
        drop(std::io::copy(&mut std::io::stdin(), &mut std::io::sink()));
        crash();
    });
    let mode = var("TEST_WORKER")?;
    let mut depths = vec![1; JOBS as usize];
    if mode == "poison" {
        depths.push(u64::MAX);
    }
    Worker::host(mode == "hang").await?;
    let worker = Worker::of(0);
    worker.submit(depths).id("submit").await?;
    while worker.sum().once().await? != JOBS {
        sleep(Duration::from_millis(20)).await;
    }
    println!("done");
    shutdown_signal().await;
    Ok(())
}

/// The sum of the results.
#[derive(Serialize, Deserialize)]
struct Worker(u64);

#[noex::server(entity, durable, protocol = "worker")]
impl Worker {
    const fn init(_key: u64, _hangs: bool) -> Self {
        Self(0)
    }

    #[call]
    fn submit(&self, depths: Vec<u64>, cx: &mut Context<Self>) {
        for depth in depths {
            cx.job().parse(depth);
        }
    }

    #[call]
    const fn sum(&self) -> u64 {
        self.0
    }

    #[job(then = parsed, timeout = Duration::from_mins(10))]
    async fn parse(depth: u64, job: Job<Self>) -> Result<u64, Failure> {
        let first = async |_id| {
            println!("first");
            Ok::<_, Failure>(depth)
        };
        let depth = job.step("first", first).await?;
        let second = async |id| {
            println!("second {id}");
            if job.shared() {
                pending::<()>().await;
            }
            // Healthy jobs take longer, so that they are running at the crashes.
            let millis = if depth == 1 { 200 } else { 20 };
            sleep(Duration::from_millis(millis)).await;
            Ok::<_, Failure>(descend(depth))
        };
        job.step("second", second).await
    }

    #[cast]
    fn parsed(&mut self, _id: JobId, result: Result<u64, JobError>) {
        self.0 += result.unwrap();
    }
}
