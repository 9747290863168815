//! PostgreSQL is slow, has stalled, or is distant.
//!
//! Unless the tests are thorough, the rows are slower and the calls fewer.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use noex::prelude::*;
use noex_durable::backend::auxiliary::{AuxiliaryRows, Receipt};
use noex_durable::backend::{Commit, StoredTime};
use noex_testkit::{PostgresServer, Proxy, postgres_url, quick_or_thorough};
use test_stores::counter::{Counter, CounterClient};
use test_stores::wait::{TIMEOUT, eventually};
use tokio::time::{Instant, sleep_until};

use crate::stores::conformance::row;
use crate::stores::host::{Host, start_caller};
use crate::stores::postgres_auxiliary::Writer;

/// The second in which a call was made, and its outcome.
type Outcome = (u32, Result<u64, CallError>);

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn contract_c93_writes_work_again_soon_after_commits_have_hung() {
    recovers_from(async |database, seconds| {
        let stall = format!("UPDATE stall SET until = now() + interval '{seconds} s'");
        database.execute(&stall).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn contract_c93_writes_work_again_soon_after_a_long_lock() {
    recovers_from(async |database, seconds| {
        let lock = format!("LOCK noex_state IN SHARE MODE; SELECT pg_sleep({seconds})");
        database.execute(&lock).await;
    })
    .await;
}

/// Writes at half of the capacity, while `stall` stops the commits for some seconds.
async fn recovers_from(stall: impl AsyncFn(&PostgresServer, u32)) {
    let (keys, rate, row_millis, stalled) =
        quick_or_thorough((400, 25, 20, 12), (3_000, 80, 6, 30));
    let database = PostgresServer::new().await;
    let (_node, _host) = start_counters(&database.url(), keys).await;
    slow_down(&database, "INSERT OR UPDATE ON noex_state", row_millis).await;

    let seconds = stalled + 18;
    let (outcomes, ()) = tokio::join!(offer(rate, seconds, keys), stall(&database, stalled));
    let last_failure = outcomes.iter().rfind(|(_, outcome)| outcome.is_err());
    let (second, _) = last_failure.unwrap();
    println!("stalled until second {stalled}; the last call has failed in second {second}");
    assert!(*second < stalled + 15);

    // No change is lost, or stored twice.
    assert_eq!(sum_of(keys).await, u64::from(rate * seconds));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn contract_c93_a_slow_database_keeps_answering_under_three_times_its_capacity() {
    let (keys, capacity, seconds) = quick_or_thorough((600, 20, 28), (3_000, 100, 50));
    let database = PostgresServer::new().await;
    let (_node, _host) = start_counters(&database.url(), keys).await;
    slow_down(
        &database,
        "INSERT OR UPDATE ON noex_state",
        1_000 / capacity,
    )
    .await;

    // A row takes longer than its sleep, most of all on a busy machine. So the writes are counted.
    let began = Instant::now();
    let writes_until = async |second: u32| {
        sleep_until(began + Duration::from_secs(second.into())).await;
        let versions = "noex_state, generate_series(1, version) WHERE kind = 'counter'";
        database.count(versions).await
    };
    let load = offer(3 * capacity, seconds, keys);
    let (outcomes, before, after) = tokio::join!(load, writes_until(18), writes_until(seconds));
    let written = (after - before) as f64 / f64::from(seconds - 18);
    let goodput = goodput(&outcomes, 14..seconds - 4);
    println!("{written} rows a second are written, and {goodput} calls are answered");
    assert!(written >= f64::from(capacity) / 4.0);
    assert!(goodput >= written / 2.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long, and needs PostgreSQL"]
async fn contract_c93_a_distant_database_loads_the_keys_whose_calls_can_be_answered() {
    let database = PostgresServer::new().await;
    noex_store::open(&database.url()).await.unwrap();
    // A request has 64 loads, so this allows 128 a second.
    let proxy = Proxy::with_delay(database.port, Duration::from_millis(500)).await;
    let (_node, _host) = start_counters(&postgres_url(proxy.port), 1).await;

    let seconds = quick_or_thorough(40, 60);
    let outcomes = offer(200, seconds, u32::MAX).await;
    let goodput = goodput(&outcomes, 26..seconds - 4);
    println!("{goodput} of at most 128 calls a second are answered");
    assert!(goodput >= 0.9 * 128.0);

    let calls = (0..).zip(outcomes);
    let refused = calls.filter(|(_, (_, outcome))| *outcome == Err(CallError::Full));
    let counts = join_all(refused.take(100).map(|(key, _)| count(key))).await;
    assert_eq!(counts, [0; 100]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c93_a_commit_that_is_too_large_for_the_time_limit_is_stored_whole() {
    let database = PostgresServer::new().await;
    let Writer { store, lease } = Writer::open(&database.url()).await;
    slow_down(&database, "INSERT ON noex_log", 70).await;

    let auxiliary = AuxiliaryRows {
        entries: Vec::from_iter((1..=100).map(|number| (number, Bytes::new()))),
        ..AuxiliaryRows::default()
    };
    let commits: Arc<[Commit]> = Arc::new([Commit {
        row: row("large", b"a", 1),
        auxiliary: Some(Arc::new(auxiliary)),
    }]);
    eventually("the commit is confirmed", async || {
        store.try_write(lease, Arc::clone(&commits)).await == Ok(Vec::new())
    })
    .await;
    assert_eq!(database.count("noex_log").await, 100);
}

/// A node gives up its lease if a third attempt fails too.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c94_a_slow_large_value_is_stored_by_the_second_attempt() {
    let database = PostgresServer::new().await;
    let Writer { store, lease } = Writer::open(&database.url()).await;
    slow_down(&database, "INSERT ON noex_log", 7_000).await;

    let auxiliary = AuxiliaryRows {
        entries: vec![(1, vec![0; 2 << 20].into())],
        ..AuxiliaryRows::default()
    };
    let large = Commit {
        row: row("large", b"a", 1),
        auxiliary: Some(Arc::new(auxiliary)),
    };
    let batch = [large.clone(), row("small", b"a", 1).into()];
    assert!(store.try_write(lease, batch.into()).await.is_err());
    let _may_time_out = store.try_write(lease, [large].into()).await;
    eventually("the entry is stored", async || {
        database.count("noex_log").await == 1
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c93_a_purge_that_has_timed_out_takes_smaller_steps() {
    let database = PostgresServer::new().await;
    let writer = Writer::open(&database.url()).await;
    let receipt = |id| Receipt {
        id: [id; 16],
        part: 0,
        digest: 1,
        reply: None,
        expires: StoredTime::from_millis(1),
    };
    let auxiliary = AuxiliaryRows {
        receipts: Vec::from_iter((0..100).map(receipt)),
        ..AuxiliaryRows::default()
    };
    writer.write(row("old", b"a", 1), auxiliary).await.unwrap();
    slow_down(&database, "DELETE ON noex_receipt", 60).await;

    let tables = writer.store.auxiliary();
    eventually("the receipts are purged", async || {
        tables.purge(StoredTime::from_millis(2)).await == Ok(false)
    })
    .await;
    assert_eq!(database.count("noex_receipt").await, 0);
}

/// Makes each row of this `event` take some milliseconds, and wait until the time in the table `stall`.
async fn slow_down(database: &PostgresServer, event: &str, millis: u32) {
    let trigger = format!(
        "CREATE TABLE stall AS SELECT now() until;
        CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            PERFORM pg_sleep_until(greatest(until, clock_timestamp() + interval '{millis} ms'))
            FROM stall;
            RETURN NULL;
        END $$;
        CREATE TRIGGER slow AFTER {event} FOR EACH ROW EXECUTE FUNCTION slow()"
    );
    database.execute(&trigger).await;
}

/// Starts the node of the test, and a host on which the first `keys` counters run.
async fn start_counters(url: &str, keys: u32) -> (Node, Host) {
    let node = start_caller().await;
    let variables = [
        ("TEST_INIT_TIME", "0".into()),
        ("TEST_MIN_HOSTS", "1".into()),
    ];
    let host = Host::start("a", &node, url, &variables);
    assert_eq!(sum_of(keys).await, 0);
    (node, host)
}

/// Increments `rate` counters a second in turn, without waiting for the answers.
async fn offer(rate: u32, seconds: u32, keys: u32) -> Vec<Outcome> {
    let began = Instant::now();
    let mut calls = Vec::new();
    for index in 0..rate * seconds {
        sleep_until(began + Duration::from_secs(index.into()) / rate).await;
        let call = async move { (index / rate, Counter::of(index % keys).increment().await) };
        calls.push(noex::spawn(call));
    }
    Vec::from_iter(join_all(calls).await.into_iter().map(Result::unwrap))
}

/// Returns how many of the calls from these `seconds` have succeeded in each second.
fn goodput(outcomes: &[Outcome], seconds: Range<u32>) -> f64 {
    let is_good = |(second, outcome): &&Outcome| seconds.contains(second) && outcome.is_ok();
    outcomes.iter().filter(is_good).count() as f64 / seconds.len() as f64
}

async fn sum_of(keys: u32) -> u64 {
    join_all((0..keys).map(count)).await.into_iter().sum()
}

async fn count(key: u32) -> u64 {
    Counter::of(key).count().timeout(TIMEOUT).await.unwrap()
}
