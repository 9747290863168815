//! Compares plain durable calls with equivalent hand-written writes.

use std::sync::Arc;
use std::time::Instant;

use noex::prelude::*;
use noex_testkit::PostgresServer;
use redb::{Database, TableDefinition};
use tempfile::TempDir;

use crate::rounds::{
    CALLERS, POOL_SIZE, STATE_SIZE, header, line, medians, rate, repeat, round_time,
};
use crate::scratch_store::ScratchStore;

const ROUNDS: usize = 7;
const COLUMNS: [&str; 2] = ["noex", "by hand"];

#[derive(Serialize, Deserialize)]
pub(crate) struct Durable(u64, String);

#[noex::server(entity, durable, protocol = "durable", vis = pub(crate))]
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

pub(crate) async fn measure(scratch: &ScratchStore) {
    match scratch {
        ScratchStore::File(folder) => file(folder).await,
        ScratchStore::Postgres(server) => postgres(server).await,
    }
}

async fn file(folder: &TempDir) {
    let node = Node::start_local().await;
    let store = node
        .open_store(&format!("file:{}/noex", folder.path().display()))
        .await
        .unwrap();
    Durable::host(()).await.unwrap();
    durable_calls(CALLERS).await;
    let database = Database::create(folder.path().join("by-hand")).unwrap();
    let [calls, batch, two_phases, one_phase] = medians(ROUNDS, async || {
        let before = store.stats();
        let calls = durable_calls(CALLERS).await;
        let after = store.stats();
        let batch = (after.rows - before.rows).div_ceil(after.commits - before.commits);
        [
            calls,
            batch as f64,
            redb_writes(&database, batch, true),
            redb_writes(&database, batch, false),
        ]
    })
    .await;
    header("file", COLUMNS);
    line(
        &format!("calls/s of {CALLERS} callers, in batches of {batch}"),
        [calls, two_phases],
        "≥ 0.75",
    );
    line("  by hand with one-phase commits", [calls, one_phase], "");
    let rates = medians(ROUNDS, async || {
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
    let rates = medians(ROUNDS, async || {
        [plain_calls(&node).await, plain_calls(&without_store).await]
    });
    line(
        "calls/s, not durable; with and without a store",
        rates.await,
        "1",
    );
    node.stop().await;
}

async fn postgres(server: &PostgresServer) {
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
    header("PostgreSQL", COLUMNS);
    let rates = medians(ROUNDS, async || {
        [durable_calls(CALLERS).await, rate(POOL_SIZE, by_hand).await]
    });
    line(
        &format!("calls/s of {CALLERS} callers; a pool of {POOL_SIZE}"),
        rates.await,
        "≥ 3",
    );
    let rates = medians(ROUNDS, async || {
        [durable_calls(1).await, rate(1, by_hand).await]
    });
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
    let began = Instant::now();
    let mut rows = 0;
    while began.elapsed() < round_time() {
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
