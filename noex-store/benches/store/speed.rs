//! Measures throughput and latency. noex and the hand-written code run alternately for several
//! rounds, and each result is the median of these rounds.

use std::sync::Arc;
use std::time::{Duration, Instant};

use noex::prelude::*;
use redb::{Database, TableDefinition};
use tempfile::TempDir;
use tokio::task::JoinSet;

use crate::postgres_server::PostgresServer;

const CALLERS: u64 = 256;
const POOL_SIZE: u64 = 16;
const STATE_SIZE: usize = 200;
const ROUNDS: usize = 7;
const ROUND_TIME: Duration = Duration::from_millis(500);

#[derive(Serialize, Deserialize)]
struct Durable(u64, String);

#[noex::server(entity, durable, protocol = "durable")]
impl Durable {
    fn init(_key: u64) -> Self {
        Self(0, "x".repeat(STATE_SIZE))
    }

    #[call]
    fn add(&mut self) {
        self.0 += 1;
    }
}

struct Plain(u64);

#[noex::server]
impl Plain {
    fn init() -> Self {
        Self(0)
    }

    #[call]
    fn count(&mut self) {
        self.0 += 1;
    }
}

pub(crate) async fn file() {
    let (folder, node) = (TempDir::new().unwrap(), Node::start_local().await);
    let store = node
        .open_store(&format!("file:{}/noex", folder.path().display()))
        .await
        .unwrap();
    Durable::host(()).await.unwrap();
    durable_calls(CALLERS).await;
    let database = Database::create(folder.path().join("by-hand")).unwrap();
    let [calls, batch, two_phases, one_phase] = medians(async || {
        let before = store.stats();
        let (calls, after) = (durable_calls(CALLERS).await, store.stats());
        let batch = (after.rows - before.rows).div_ceil(after.commits - before.commits);
        [
            calls,
            batch as f64,
            redb_writes(&database, batch, true),
            redb_writes(&database, batch, false),
        ]
    })
    .await;
    header("file");
    line(
        &format!("calls/s of {CALLERS} callers, in batches of {batch}"),
        [calls, two_phases],
        "≥ 0.7",
    );
    line("  by hand with one-phase commits", [calls, one_phase], "");
    let rates = medians(async || {
        [
            durable_calls(1).await,
            redb_writes(&database, 1, true),
            redb_writes(&database, 1, false),
        ]
    });
    let [call, two_phases, one_phase] = rates.await.map(|rate| 1e6 / rate);
    line("µs for one call", [call, two_phases], "≤ 1.2");
    line("  by hand with one-phase commits", [call, one_phase], "");

    let without_store = Node::start_local().await;
    let rates = medians(async || [plain_calls(&node).await, plain_calls(&without_store).await]);
    line(
        "calls/s, not durable; with and without a store",
        rates.await,
        "1",
    );
    node.stop().await;
}

pub(crate) async fn postgres() {
    let server = PostgresServer::new().await;
    let node = Node::start_local().await;
    node.open_store(&server.url()).await.unwrap();
    Durable::host(()).await.unwrap();
    durable_calls(CALLERS).await;
    server
        .execute("CREATE TABLE state (key bigint PRIMARY KEY, data bytea)")
        .await;
    let mut pool = Vec::new();
    for _ in 0..POOL_SIZE {
        let client = server.client().await;
        let sql = "INSERT INTO state VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET data = $2";
        pool.push(Arc::new((client.prepare(sql).await.unwrap(), client)));
    }
    // The baseline is an ideal connection pool: each connection is always busy, and each request
    // takes one round trip.
    let by_hand = |number: u64| {
        let connection = Arc::clone(&pool[number as usize]);
        repeat(move |count| {
            let connection = Arc::clone(&connection);
            async move {
                let (statement, client) = &*connection;
                let key = ((count * POOL_SIZE + number) % CALLERS).cast_signed();
                client
                    .execute(statement, &[&key, &&[count as u8; STATE_SIZE][..]])
                    .await
                    .unwrap();
            }
        })
    };
    header("PostgreSQL");
    let rates = medians(async || [durable_calls(CALLERS).await, rate(POOL_SIZE, by_hand).await]);
    line(
        &format!("calls/s of {CALLERS} callers; a pool of {POOL_SIZE}"),
        rates.await,
        "≥ 3",
    );
    let rates = medians(async || [durable_calls(1).await, rate(1, by_hand).await]);
    line("µs for one call", rates.await.map(|rate| 1e6 / rate), "");
    node.stop().await;
}

async fn durable_calls(callers: u64) -> f64 {
    rate(callers, |key| {
        repeat(move |_| async move { Durable::of(key).add().await.unwrap() })
    })
    .await
}

async fn plain_calls(node: &Node) -> f64 {
    let caller = async || {
        let server = Plain::start(()).await.unwrap();
        repeat(|_| async { server.count().await.unwrap() }).await
    };
    rate(1, |_| noex_core::task::within(node.local(), caller())).await
}

/// Writes batches directly to redb, and returns the rows written per second. noex uses two-phase
/// commits, whereas redb defaults to one-phase commits.
fn redb_writes(database: &Database, batch: u64, has_two_phases: bool) -> f64 {
    let (began, mut rows) = (Instant::now(), 0);
    while began.elapsed() < ROUND_TIME {
        let mut transaction = database.begin_write().unwrap();
        transaction.set_two_phase_commit(has_two_phases);
        let mut table = transaction
            .open_table(TableDefinition::<u64, &[u8]>::new("state"))
            .unwrap();
        for row in rows..rows + batch {
            table
                .insert(row % CALLERS, &[row as u8; STATE_SIZE][..])
                .unwrap();
        }
        drop(table);
        transaction.commit().unwrap();
        rows += batch;
    }
    rows as f64 / began.elapsed().as_secs_f64()
}

/// Makes requests one after another for `ROUND_TIME`, and returns how many were made.
async fn repeat<F: Future>(request: impl Fn(u64) -> F) -> u64 {
    let (began, mut count) = (Instant::now(), 0);
    while began.elapsed() < ROUND_TIME {
        request(count).await;
        count += 1;
    }
    count
}

/// Runs `tasks` tasks concurrently, and returns their total number of requests per second.
async fn rate<F: Future<Output = u64> + Send + 'static>(
    tasks: u64,
    task: impl Fn(u64) -> F,
) -> f64 {
    let began = Instant::now();
    let counts = JoinSet::from_iter((0..tasks).map(task)).join_all().await;
    counts.iter().sum::<u64>() as f64 / began.elapsed().as_secs_f64()
}

async fn medians<const N: usize>(round: impl AsyncFn() -> [f64; N]) -> [f64; N] {
    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        rounds.push(round().await);
    }
    std::array::from_fn(|figure| {
        rounds.sort_by(|one, other| one[figure].total_cmp(&other[figure]));
        rounds[ROUNDS / 2][figure]
    })
}

fn header(title: &str) {
    println!("\n{title:<48}      noex   by hand  ratio  goal");
}

fn line(work: &str, [noex, by_hand]: [f64; 2], goal: &str) {
    println!(
        "{work:<48}{noex:>10.0}{by_hand:>10.0}{:>7.2}  {goal}",
        noex / by_hand
    );
}
