//! Compares a node that has a million due jobs, which wait for the limit of their function, with one
//! that has ten.

use std::time::{Duration, Instant};

use noex::prelude::*;
use tokio::time::sleep;

use super::owner::{Function, GATES, LIMIT, Owner};
use super::site::Site;
use crate::memory;
use crate::rounds::{header, line, medians, scaled};
use crate::scratch_store::ScratchStore;

/// The name of [`wait`] as the work of a process whose memory is measured.
pub(crate) const WORK: &str = "jobs";

const BATCH: u64 = 100;
const MANY: usize = 0;
const FEW: usize = 1;

pub(crate) async fn measure(scratch: &ScratchStore, other: &ScratchStore) {
    let many = Site::start(scratch).await;
    let few = Site::start(other).await;
    let waiting = scaled(1_000_000, 2_000);
    let running = LIMIT as u64;
    let before = scratch.bytes().await;
    many.store(Function::Gated(MANY), running + waiting, BATCH)
        .await;
    few.store(Function::Gated(FEW), running + 10, 1).await;
    let bytes = (scratch.bytes().await - before) / waiting;
    let count = scaled(10_000, 400);
    let rates = medians(7, async || {
        [
            work_off(&many, MANY, count).await,
            work_off(&few, FEW, count).await,
            many.rate(Function::Empty, count, 1).await,
            few.rate(Function::Empty, count, 1).await,
        ]
    });
    let [own_many, own_few, other_many, other_few] = rates.await;
    tokio::join!(many.node.stop(), few.node.stop());
    let memory = [scratch, other].map(|scratch| memory::of(scratch, WORK));
    let title = format!("{}: {waiting} waiting jobs", scratch.name());
    header(&title, ["these", "ten"]);
    line("KiB of the node", memory, "1");
    let work = format!("jobs/s of their function, with a limit of {LIMIT}");
    line(&work, [own_many, own_few], "≥ 0.83");
    let work = "jobs/s of another function";
    line(work, [other_many, other_few], "≥ 0.83");
    println!("the store has {bytes} B for each job");
}

/// Hosts the owners until their queues have read and polled the store.
pub(crate) async fn wait() {
    Owner::host(()).await.unwrap();
    sleep(Duration::from_millis(2_200)).await;
}

/// Stores `count` more jobs, and returns the rate at which the oldest `count` ones then end.
async fn work_off(site: &Site, gate: usize, count: u64) -> f64 {
    site.store(Function::Gated(gate), count, BATCH).await;
    let began = Instant::now();
    GATES[gate].add_permits(count as usize);
    site.until_removed(count).await;
    count as f64 / began.elapsed().as_secs_f64()
}
