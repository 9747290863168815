//! Measures jobs under `per`: their rate, a new key behind a backlog, the memory for many waiting
//! keys, and the rate beside an open transaction.

use std::time::Duration;

use noex::prelude::*;
use noex::store::Store;
use noex_core::task::within;
use noex_testkit::PostgresServer;
use tokio::time::sleep;

use super::owner::{Function, LAST_BEGIN, Owner, OwnerClient};
use super::peer::Peer;
use super::site::Site;
use crate::memory;
use crate::rounds::{CALLERS, header, line, medians, micros, scaled};
use crate::scratch_store::ScratchStore;

/// Selects [`work`] in the child process that measures memory.
pub(crate) const WORK: &str = "tenants";

const ROUNDS: usize = 5;
const BATCH: u64 = 100;
const KEYED: Function = Function::Keyed { tenants: 1_000 };

pub(crate) async fn measure(scratch: &ScratchStore, other: &ScratchStore) {
    let site = Site::start(scratch).await;
    let empty = Site::start(other).await;
    let count = scaled(10_000, 400);
    site.rate(KEYED, count, 1).await;
    header(
        &format!("{}: jobs under `per`", scratch.name()),
        ["these", "other"],
    );
    let rates = medians(ROUNDS, async || {
        [
            site.rate(KEYED, count, 1).await,
            site.rate(Function::Empty, count, 1).await,
        ]
    });
    line("jobs/s with 1,000 keys, against none", rates.await, "");
    if let ScratchStore::Postgres(server) = scratch {
        compare_awa(&site, server, count).await;
    }

    let backlog = scaled(1_000_000, 2_000);
    file(&site, Function::Hanging, backlog).await;
    let delays = medians(101, async || [delay(&site).await, delay(&empty).await]);
    let work = format!("µs until a new key begins behind {backlog} jobs; none");
    line(&work, delays.await, "≤ 2");
    tokio::join!(site.node.stop(), empty.node.stop());
}

pub(crate) async fn measure_memory(many: &ScratchStore, few: &ScratchStore) {
    let count = scaled(100_000, 2_000);
    for (scratch, tenants) in [(many, count), (few, 10)] {
        let site = Site::start(scratch).await;
        let store = Store::of(&site.node).unwrap();
        store.job_control("owner", "slow").pause().await.unwrap();
        file(&site, Function::Slow { tenants }, count).await;
        site.node.stop().await;
    }
    let memory = [many, few].map(|scratch| memory::of(scratch, WORK));
    line(&format!("KiB with {count} waiting keys; ten"), memory, "1");
}

/// Works on the jobs of a store for a while.
pub(crate) async fn work(store: &Store) {
    Owner::host(()).await.unwrap();
    store.job_control("owner", "slow").resume().await.unwrap();
    sleep(Duration::from_secs(4)).await;
}

/// An open transaction keeps the rows of all jobs that have ended since it began, and each version
/// of a state.
pub(crate) async fn measure_beside_transaction(scratch: &ScratchStore) {
    let ScratchStore::Postgres(server) = scratch else {
        return;
    };
    let site = Site::start(scratch).await;
    let client = server.client().await;
    let (count, total) = scaled((10_000, 200_000), (400, 1_200));
    header(
        &format!("PostgreSQL: after {total} jobs beside a transaction"),
        ["then", "before"],
    );
    for (work, function, batch) in [
        ("jobs/s", Function::Empty, BATCH),
        ("jobs/s with 1,000 keys", KEYED, BATCH),
        (
            "jobs/s if each also changes one of 256 states",
            Function::Empty,
            1,
        ),
    ] {
        let rate = async || medians(3, async || [site.rate(function, count, batch).await]).await[0];
        site.rate(function, count, batch).await;
        let first = rate().await;
        let begin = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1";
        client.batch_execute(begin).await.unwrap();
        site.rate(function, total, batch).await;
        line(work, [rate().await, first], "≥ 0.8");
        client.batch_execute("COMMIT").await.unwrap();
        client.batch_execute("VACUUM").await.unwrap();
    }
    site.node.stop().await;
}

async fn compare_awa(site: &Site, server: &PostgresServer, count: u64) {
    let Some(awa) = Peer::find("awa") else { return };
    for (count, batch) in [(count, 1), (5 * count, BATCH)] {
        let rates = medians(ROUNDS, async || {
            [
                site.rate(KEYED, count, batch).await,
                awa.rate(server, [CALLERS, count, batch]).await,
            ]
        });
        let work = format!("the same, against awa; {batch} in each request");
        line(&work, rates.await, "> 1");
    }
}

/// Stores jobs that can't begin, and waits until the queue has filed them.
async fn file(site: &Site, function: Function, count: u64) {
    let before = site.spy.read_jobs();
    site.store(function, count, BATCH).await;
    while site.spy.read_jobs() - before < count {
        sleep(Duration::from_millis(10)).await;
    }
}

/// Returns the time from the owner's commit to the job of a key that has no others.
async fn delay(site: &Site) -> f64 {
    let submit = async { Owner::of(0).submit(Function::NewKey, 1).await.unwrap() };
    within(site.node.local(), submit).await;
    site.until_removed(1).await;
    micros(LAST_BEGIN.lock().unwrap() - *site.spy.last_sent.lock())
}
