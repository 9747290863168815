//! Stores and runs empty jobs with graphile_worker, and prints how many are done in a second. The
//! part `jobs` of the benchmark of noex-store starts it: `graphile-peer URL CALLERS COUNT BATCH`.

use std::env;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use graphile_worker::{
    IntoTaskHandlerResult, JobSpec, LocalQueueConfig, TaskHandler, WorkerContext, WorkerOptions,
    WorkerUtils,
};
use serde::{Deserialize, Serialize};
use sqlx::PgPool;
use sqlx::postgres::PgPoolOptions;
use tokio::task::JoinSet;
use tokio::time::sleep;

const POOL_SIZE: u32 = 16;

static RAN: AtomicU64 = AtomicU64::new(0);

#[derive(Clone, Serialize, Deserialize)]
struct Empty {
    number: u64,
}

impl TaskHandler for Empty {
    const IDENTIFIER: &'static str = "empty";

    async fn run(self, _context: WorkerContext) -> impl IntoTaskHandlerResult {
        RAN.fetch_add(1, Ordering::Relaxed);
    }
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
    let pool = options
        .max_connections(POOL_SIZE)
        .connect(url)
        .await
        .unwrap();
    // Each run begins with new tables.
    let drop_tables = sqlx::query("DROP SCHEMA IF EXISTS graphile_worker CASCADE");
    drop_tables.execute(&pool).await.unwrap();
    // Its guide advises local queues and batched completions. These sizes were faster than those of
    // its guide and of its own benchmark.
    let local_queues = LocalQueueConfig::default()
        .with_size(500)
        .with_queue_count(4);
    let worker = WorkerOptions::default()
        .pg_pool(pool.clone())
        .concurrency(24)
        .poll_interval(Duration::from_millis(500))
        .local_queue(local_queues)
        .complete_job_batch_delay(Duration::from_millis(5))
        .define_job::<Empty>()
        .init()
        .await
        .unwrap();
    let utils = worker.create_utils();
    let measure = async {
        // This opens the connections, and prepares the statements.
        run_jobs(&utils, &pool, callers, count / 10, batch).await;
        let began = Instant::now();
        run_jobs(&utils, &pool, callers, count, batch).await;
        println!("{}", count as f64 / began.elapsed().as_secs_f64());
        worker.request_shutdown();
    };
    let (ended, ()) = tokio::join!(worker.run(), measure);
    ended.unwrap();
}

/// Stores `count` jobs, `batch` of them in each request, and waits until their rows are deleted.
async fn run_jobs(utils: &WorkerUtils, pool: &PgPool, callers: u64, count: u64, batch: u64) {
    RAN.store(0, Ordering::Relaxed);
    let requests = count / batch;
    let mut tasks = JoinSet::new();
    for caller in 0..callers {
        let utils = utils.clone();
        tasks.spawn(async move {
            for _request in (caller..requests).step_by(callers as usize) {
                store(&utils, batch).await;
            }
        });
    }
    tasks.join_all().await;
    while RAN.load(Ordering::Relaxed) < requests * batch || has_rows(pool).await {
        sleep(Duration::from_millis(1)).await;
    }
}

async fn store(utils: &WorkerUtils, batch: u64) {
    let spec = JobSpec::default();
    if batch == 1 {
        utils.add_job(Empty { number: 0 }, spec).await.unwrap();
    } else {
        let jobs = Vec::from_iter((0..batch).map(|number| (Empty { number }, &spec)));
        utils.add_jobs(&jobs).await.unwrap();
    }
}

async fn has_rows(pool: &PgPool) -> bool {
    let sql = "SELECT EXISTS (SELECT FROM graphile_worker._private_jobs)";
    sqlx::query_scalar(sql).fetch_one(pool).await.unwrap()
}
