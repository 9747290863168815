//! Stores and runs empty jobs with awa, and prints how many are done in a second. The benchmark of
//! noex-store starts it: `awa-peer URL CALLERS COUNT BATCH`.

use std::env;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use awa::model::insert::params;
use awa::{Client, JobArgs, JobResult, QueueConfig, QueueStorage, QueueStorageConfig};
use serde::{Deserialize, Serialize};
use sqlx::PgPool;
use sqlx::postgres::PgPoolOptions;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// The least that its notes on benchmarks advise for one queue. Three of them are always taken.
const POOL_SIZE: u32 = 24;

static RAN: AtomicU64 = AtomicU64::new(0);

#[derive(Serialize, Deserialize, JobArgs)]
struct Empty {
    number: u64,
}

#[tokio::main]
async fn main() {
    let arguments = Vec::from_iter(env::args().skip(1));
    let [url, callers, count, batch] = &arguments[..] else {
        panic!("the arguments are URL CALLERS COUNT BATCH");
    };
    let [callers, count, batch] = [callers, count, batch].map(|text| text.parse::<u64>().unwrap());
    // The test would add a round trip to each request.
    let options = PgPoolOptions::new().test_before_acquire(false);
    let options = options.max_connections(POOL_SIZE);
    let pool = options.connect(url).await.unwrap();
    // Each run begins with new tables.
    let drop_tables = sqlx::query("DROP SCHEMA IF EXISTS awa CASCADE");
    drop_tables.execute(&pool).await.unwrap();
    awa::migrations::run(&pool).await.unwrap();
    // This is its default engine, with the 4 shards and 1024 workers that its guide advises for a
    // busy queue of empty jobs. More of either, more claimers, larger claims, two partitions, no
    // deadline, and a second pool for the callers were not clearly faster.
    let shards = "INSERT INTO awa.queue_meta (queue, enqueue_shards) VALUES ('default', 4)";
    sqlx::query(shards).execute(&pool).await.unwrap();
    let queue = QueueConfig {
        max_workers: 1024,
        ..QueueConfig::default()
    };
    let client = Client::builder(pool.clone())
        .queue("default", queue)
        .register(|_job: Empty, _context| async {
            RAN.fetch_add(1, Ordering::Relaxed);
            Ok(JobResult::Completed)
        })
        .build()
        .unwrap();
    client.start().await.unwrap();
    let storage = Arc::new(QueueStorage::new(QueueStorageConfig::default()).unwrap());
    // This opens the connections, and prepares the statements.
    run_jobs(&storage, &pool, callers, count / 10, batch).await;
    let began = Instant::now();
    run_jobs(&storage, &pool, callers, count, batch).await;
    println!("{}", count as f64 / began.elapsed().as_secs_f64());
    client.shutdown(Duration::from_secs(5)).await;
}

/// Stores `count` jobs, `batch` of them in each request, and waits until their ends are stored.
async fn run_jobs(
    storage: &Arc<QueueStorage>,
    pool: &PgPool,
    callers: u64,
    count: u64,
    batch: u64,
) {
    let requests = count / batch;
    let total = RAN.load(Ordering::Relaxed) + requests * batch;
    let mut tasks = JoinSet::new();
    for caller in 0..callers {
        let storage = Arc::clone(storage);
        let pool = pool.clone();
        tasks.spawn(async move {
            for _request in (caller..requests).step_by(callers as usize) {
                store(&storage, &pool, batch).await;
            }
        });
    }
    tasks.join_all().await;
    while RAN.load(Ordering::Relaxed) < total || completed(pool).await < total {
        sleep(Duration::from_millis(1)).await;
    }
}

/// Its guide advises COPY for many jobs. For one job, a plain INSERT was a little faster.
async fn store(storage: &QueueStorage, pool: &PgPool, batch: u64) {
    let jobs = Vec::from_iter((0..batch).map(|number| params(&Empty { number }).unwrap()));
    if batch == 1 {
        storage.enqueue_params_batch(pool, &jobs).await.unwrap();
    } else {
        storage.enqueue_params_copy(pool, &jobs).await.unwrap();
    }
}

/// Counts the stored completions. Its own `queue_counts` would add seconds to the measured time.
async fn completed(pool: &PgPool) -> u64 {
    let sql = "SELECT sum(jobs)::bigint FROM (
        SELECT count(*) AS jobs FROM awa.done_entries WHERE state = 'completed'
        UNION ALL SELECT completed_count FROM awa.receipt_completion_batches
        UNION ALL SELECT pruned_completed_count FROM awa.queue_terminal_rollups) parts";
    let count = sqlx::query_scalar::<_, i64>(sql).fetch_one(pool);
    count.await.unwrap().try_into().unwrap()
}
