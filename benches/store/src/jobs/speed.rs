//! Compares empty jobs with those of other queues, and their latency with that of a durable call.
//!
//! A round begins before the first job is stored, and ends when the last row is removed.

use noex::prelude::*;
use noex_testkit::PostgresServer;

use super::by_hand::HandQueue;
use super::owner::{Function, LAST_BEGIN, Owner, OwnerClient};
use super::peer::Peer;
use super::site::Site;
use crate::rounds::{CALLERS, POOL_SIZE, header, line, medians, micros, scaled, time};
use crate::scratch_store::ScratchStore;
use crate::speed::{Durable, DurableClient};

const ROUNDS: usize = 5;
const BATCH: u64 = 100;

pub(crate) async fn measure(scratch: &ScratchStore) {
    let site = Site::start(scratch).await;
    Durable::host(()).await.unwrap();
    let count = scaled(10_000, 400);
    site.rate(Function::Answered, count, 1).await;
    site.rate(Function::Empty, count, 1).await;
    let latency = latency(&site).await;
    let rates = medians(ROUNDS, async || {
        [
            site.rate(Function::Answered, count, 1).await,
            site.rate(Function::Empty, count, 1).await,
        ]
    })
    .await;
    let title = format!("{}: empty jobs of {CALLERS} callers", scratch.name());
    header(&title, ["noex", "other"]);
    line("jobs/s with `then`, against jobs without it", rates, "");
    let work = "µs from commit to first line, idle; a durable call";
    line(work, latency, "≤ 3");
    if let ScratchStore::Postgres(server) = scratch {
        compare_by_hand(&site, server, count).await;
        compare_graphile(&site, server, count).await;
    }
    site.node.stop().await;
}

async fn compare_by_hand(site: &Site, server: &PostgresServer, count: u64) {
    let by_hand = HandQueue::open(server).await;
    let rates = medians(ROUNDS, async || {
        [
            site.rate(Function::Empty, count, 1).await,
            by_hand.rate(count).await,
        ]
    });
    let work = format!("jobs/s, against a queue by hand with a pool of {POOL_SIZE}");
    line(&work, rates.await, "≥ 2");
}

async fn compare_graphile(site: &Site, server: &PostgresServer, count: u64) {
    let Some(graphile) = Peer::find("graphile") else {
        return;
    };
    for (count, batch) in [(count, 1), (5 * count, BATCH)] {
        let rates = medians(ROUNDS, async || {
            [
                site.rate(Function::Empty, count, batch).await,
                graphile.rate(server, [CALLERS, count, batch]).await,
            ]
        });
        let work = format!("jobs/s, against graphile_worker; {batch} in each request");
        line(&work, rates.await, "≥ 2");
    }
}

/// Returns the time from the owner's commit to the function, and that of a durable call.
async fn latency(site: &Site) -> [f64; 2] {
    medians(301, async || {
        Owner::of(0).submit(Function::Timed, 1).await.unwrap();
        site.until_removed(1).await;
        let delay = LAST_BEGIN.lock().unwrap() - *site.spy.last_sent.lock();
        let call = time(async { Durable::of(0).add().await.unwrap() }).await;
        [micros(delay), call]
    })
    .await
}
