//! Measures durable servers on a file and on PostgreSQL. The things that are compared run in turn for
//! several rounds, and each figure is the median of these rounds.
//!
//! ```text
//! cd benches
//! cargo run --release -p store                     # all but `pages` and `outages`; it takes long
//! cargo run --release -p store -- file calls log   # some parts, on one store
//! ```
//!
//! | argument | what it selects |
//! |---|---|
//! | `file`, `postgres` | one store |
//! | `plain` | durable calls against hand-written writes |
//! | `calls` | calls with an id, an entry or a view against plain ones |
//! | `events` | the events of a durable server against its casts |
//! | `distant` | round trips to PostgreSQL, 20 ms away, also behind PgBouncer |
//! | `transfers` | durable messages against an outbox and SQL, and their latency |
//! | `backlog` | a message beside a long backlog of another sender, against a short one |
//! | `timers` | a million waiting timers against ten |
//! | `jobs` | all of the next three lines |
//! | `jobs=speed`, `jobs=waiting`, `jobs=idle` | jobs against other queues; a million waiting ones; an idle node |
//! | `jobs=orders`, `jobs=tenants` | orders against DBOS; jobs under `per`, also against awa |
//! | `jobs=transaction` | jobs beside an open transaction of another client |
//! | `steady`, `steady=SECONDS` | the size of the store under a steady load; from 720 s, with receipts |
//! | `log` | a log of a million entries against one of ten |
//! | `followers` | 10,000 followers of 1,000 logs against 1,000 |
//! | `until` | a wait for a state against a durable call; what 10,000 waiting callers cost |
//! | `broadcast`, `broadcast=COUNT` | one message to each of a million entities |
//! | `pages`, `pages=N` | the pages that each statement reads in PostgreSQL, with N and 10 N rows; N is at least 1,000 |
//! | `outages` | how long a cluster on PostgreSQL gives no answers after a fault |
//! | `tiny` | sizes that only show whether the benchmark works |
//!
//! The store file and the database are created in `TMPDIR`, which should be on a real disk.

mod speed;
mod calls;
mod events;
mod distant;
mod transfers;
mod backlog;
mod timers;
mod jobs;
mod steady;
mod long_log;
mod followers;
mod waiting;
mod broadcast;
mod pages;
mod outages;
mod memory;
mod scratch_store;
mod rounds;
mod spy;

use std::env;
use std::process::ExitCode;
use std::time::Duration;

use tokio::runtime::Runtime;

use crate::scratch_store::ScratchStore;

const STORES: [&str; 2] = ["file", "postgres"];
const PARTS: [&str; 18] = [
    "plain",
    "calls",
    "events",
    "distant",
    "transfers",
    "backlog",
    "timers",
    "jobs=speed",
    "jobs=waiting",
    "jobs=idle",
    "jobs=orders",
    "jobs=tenants",
    "jobs=transaction",
    "steady",
    "log",
    "followers",
    "until",
    "broadcast",
];

fn main() -> ExitCode {
    if env::var_os("TEST_PLAN").is_some() {
        return test_stores::program::main();
    }
    if let Ok(work) = env::var(memory::WORK) {
        Runtime::new().unwrap().block_on(memory::run(&work));
        return ExitCode::SUCCESS;
    }
    let mut stores = Vec::new();
    let mut parts = Vec::new();
    let mut has_outages = false;
    let mut page_rows = None;
    let mut steady_time = Duration::from_secs(rounds::scaled(20, 2));
    let mut receivers = rounds::scaled(1_000_000, 2_500);
    for argument in env::args().skip(1) {
        let find = |names: &[&'static str]| names.iter().copied().find(|name| *name == argument);
        if let Some(Ok(seconds @ 1..)) = argument.strip_prefix("steady=").map(str::parse) {
            steady_time = Duration::from_secs(seconds);
            parts.push("steady");
        } else if let Some(Ok(count)) = argument.strip_prefix("broadcast=").map(str::parse) {
            receivers = count;
            parts.push("broadcast");
        } else if let Some(store) = find(&STORES) {
            stores.push(store);
        } else if let Some(part) = find(&PARTS) {
            parts.push(part);
        } else if argument == "jobs" {
            parts.extend(PARTS.iter().filter(|part| part.starts_with("jobs=")));
        } else if let Some(Ok(rows @ 1_000..)) = argument.strip_prefix("pages=").map(str::parse) {
            page_rows = Some(rows);
        } else if argument == "pages" {
            page_rows = Some(rounds::scaled(10_000, 1_000));
        } else if argument == "outages" {
            has_outages = true;
        } else if argument != "tiny" {
            eprintln!(
                "unknown: {argument}; use {STORES:?}, {PARTS:?}, `pages`, `outages` or `tiny`"
            );
            return ExitCode::FAILURE;
        }
    }
    if parts.is_empty() && page_rows.is_none() && !has_outages {
        parts = PARTS.into();
    }
    for store in STORES
        .iter()
        .filter(|store| stores.is_empty() || stores.contains(store))
    {
        for part in &parts {
            let runtime = Runtime::new().unwrap();
            runtime.block_on(Box::pin(measure(store, part, steady_time, receivers)));
        }
    }
    if let Some(rows) = page_rows {
        Runtime::new().unwrap().block_on(pages::measure(rows));
    }
    if has_outages {
        Runtime::new().unwrap().block_on(outages::measure());
    }
    ExitCode::SUCCESS
}

async fn measure(store: &str, part: &str, steady_time: Duration, receivers: u64) {
    let scratch = &ScratchStore::new(store).await;
    match part {
        "plain" => speed::measure(scratch).await,
        "calls" => calls::measure(scratch).await,
        "events" => events::measure(scratch).await,
        "distant" => distant::measure(scratch).await,
        "transfers" => transfers::measure(scratch).await,
        "backlog" => backlog::measure(scratch).await,
        "timers" => timers::measure(scratch).await,
        "jobs=speed" => jobs::measure_speed(scratch).await,
        "jobs=waiting" => jobs::measure_waiting(scratch, &ScratchStore::new(store).await).await,
        "jobs=idle" => jobs::measure_idle(scratch, &ScratchStore::new(store).await).await,
        "jobs=orders" => jobs::orders::measure(scratch).await,
        "jobs=tenants" => {
            let new = || ScratchStore::new(store);
            jobs::tenants::measure(scratch, &new().await).await;
            jobs::tenants::measure_memory(&new().await, &new().await).await;
        }
        "jobs=transaction" => jobs::tenants::measure_beside_transaction(scratch).await,
        "steady" => steady::measure(scratch, steady_time).await,
        "until" => waiting::measure(scratch).await,
        "log" => long_log::measure(scratch).await,
        "broadcast" => broadcast::measure(scratch, receivers).await,
        _ => followers::measure(scratch).await,
    }
}
