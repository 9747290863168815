//! The program that tests start on each node of a cluster. The nodes share the workers, and each
//! node calls all of them by their names, again and again.
//!
//! It prints where each worker runs when this changes, and each call that fails.

use std::collections::BTreeMap;
use std::env::var;
use std::error::Error;
use std::str::FromStr;
use std::time::Duration;

use noex::prelude::*;
use test_servers::worker::{Worker, find, name};
use tokio::task::JoinSet;
use tokio::time::interval;

/// What the calls of this node have shown.
#[derive(Default)]
struct Results {
    answered: u64,
    failed: u64,
    slowest: Duration,
    places: BTreeMap<usize, String>,
}

impl Results {
    fn add(&mut self, worker: usize, place: Result<String, CallError>, took: Duration) {
        match place {
            Ok(place) => {
                self.answered += 1;
                self.slowest = self.slowest.max(took);
                if self.places.get(&worker) != Some(&place) {
                    println!("worker {worker} {place}");
                    self.places.insert(worker, place);
                }
            }
            Err(error) => {
                self.failed += 1;
                println!("failed {worker} {error:?} after {took:?}");
            }
        }
    }
}

fn setting<T: FromStr>(name: &str, default: T) -> T {
    let value = var(name).ok().and_then(|value| value.parse().ok());
    value.unwrap_or(default)
}

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    let node = Node::current().ok_or("a main has a node")?;
    println!("ready {}", node.id());
    let workers = setting("TEST_WORKERS", 20);
    let broken = setting("TEST_BROKEN_WORKER", usize::MAX);
    if var("TEST_SINGLE").is_ok() {
        // Starts the worker unless it already runs. Another node can do the same at the same time.
        if node.registry().whereis(&name(0).0).is_none() {
            let _taken = Worker::start(false).name(name(0)).await;
        }
    } else {
        let child = |worker| {
            ChildSpec::new(format!("{worker}"), move || {
                Worker::start(worker == broken).name(name(worker))
            })
        };
        DistributedSupervisor::builder("workers")
            .min_hosts(setting("TEST_HOSTS", 1))
            .children((0..workers).map(child))
            .start()
            .await?;
    }
    for worker in (0..workers).filter(|worker| *worker != broken) {
        name(worker).wait_for_holder().await?;
    }
    println!("all workers run");

    let calls_per_second = setting("TEST_CALLS", 125);
    let mut ticks = interval(Duration::from_secs(1) / calls_per_second);
    let mut calls = JoinSet::new();
    let mut results = Results::default();
    // The program also ends when its standard input is closed, as it is when the test ends.
    let (closed, input_closed) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || {
        drop(std::io::copy(&mut std::io::stdin(), &mut std::io::sink()));
        let _main_waits = closed.send(());
    });
    let mut stop = std::pin::pin!(async {
        tokio::select! {
            () = shutdown_signal() => {}
            _ = input_closed => {}
        }
    });
    let mut next = (0..workers).filter(|worker| *worker != broken).cycle();
    loop {
        tokio::select! {
            () = &mut stop => break,
            _ = ticks.tick() => {
                let worker = next.next().ok_or("there are workers")?;
                calls.spawn(async move { (worker, find(worker).await) });
            }
            Some(called) = calls.join_next() => {
                let (worker, (place, took)) = called?;
                results.add(worker, place, took);
            }
        }
    }
    while let Some(called) = calls.join_next().await {
        let (worker, (place, took)) = called?;
        results.add(worker, place, took);
    }
    println!(
        "{} answered, {} failed, slowest {} ms",
        results.answered,
        results.failed,
        results.slowest.as_millis()
    );
    Ok(())
}
