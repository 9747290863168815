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

mod scheduler;

use std::error::Error;

use noex::prelude::*;
use noex::store::Store;

use crate::scheduler::{Scheduler, SchedulerClient};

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
