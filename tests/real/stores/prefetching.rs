//! Tests the prefetch of slow batches. A delayed link makes each batch slow enough for a trial.

use std::sync::Arc;
use std::time::Duration;

use noex_durable::backend::{Backend, LeaseId, Row};
use noex_testkit::{PgBouncer, Proxy, eventually, postgres_url};
use test_stores::growth::PageCounter;

use crate::stores::conformance::{row, write_all};

const DELAY: Duration = Duration::from_millis(25);
const KEYS: u32 = 16;

/// The third batch is the first one with a prefetch.
const BATCHES: u32 = 4;

/// A quote, a backslash and a character of several bytes.
const KIND: &str = "it's\\ä";

/// Each key is a number, followed by this text.
const KEY_END: &str = "@mail";

struct DistantStore {
    store: Arc<dyn Backend>,
    lease: LeaseId,
    _proxy: Proxy,
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_prefetch_reads_only_the_pages_of_its_keys_with_outdated_statistics() {
    let counter = PageCounter::start().await;
    let distant = DistantStore::open(counter.server.port).await;
    insert_many_states(&counter);
    counter.reset();

    distant.load_batches().await;
    assert_prefetched(&counter);
    distant.commit_batches(2).await;
    assert_prefetched(&counter);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_settings_of_a_prefetch_do_not_reach_its_batch() {
    let counter = PageCounter::start().await;
    let distant = DistantStore::open(counter.server.port).await;
    counter.server.psql(
        "ALTER TABLE noex_state ADD mode text DEFAULT concat_ws(', ',
            current_setting('enable_bitmapscan'), current_setting('enable_indexscan'),
            current_setting('statement_timeout'), current_setting('random_page_cost'))",
    );
    distant.commit_batches(1).await;
    assert!(prefetched_pages(&counter).is_some());
    let modes = counter.server.psql("SELECT DISTINCT mode FROM noex_state");
    assert_eq!(modes, "off, on, 5s, 4\n");
}

/// The pool has one session, so the other client sees what noex leaves in it.
#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn a_prefetch_behind_a_pooler_leaves_the_session_alone() {
    let counter = PageCounter::start().await;
    let pooler = PgBouncer::start(&counter.server, 1).await;
    let distant = DistantStore::open(pooler.port).await;
    let other = pooler.client().await;
    let settings = async || {
        let sql = "SELECT string_agg(name || setting, ' ') FROM pg_settings";
        let row = other.query_typed_one(sql, &[]).await.unwrap();
        row.get::<_, String>(0)
    };

    let before = settings().await;
    distant.commit_batches(1).await;
    assert!(prefetched_pages(&counter).is_some());
    assert_eq!(settings().await, before);
}

#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn contract_c103_a_failed_prefetch_leaves_no_key_in_the_log_of_the_server() {
    let counter = PageCounter::start().await;
    let server = &counter.server;
    let pooler = PgBouncer::start(server, 1).await;
    server.psql("ALTER FUNCTION convert_from RENAME TO missing");

    for (version, port) in [(1, server.port), (2, pooler.port)] {
        let distant = DistantStore::open(port).await;
        distant.commit_batches(version).await;
    }
    let both_are_logged = async || server.log().matches("noex.prefetch_keys").count() == 2;
    eventually("both failures are logged", both_are_logged).await;
    let log = server.log();
    // A key can be in the log as text, or in hexadecimal.
    assert!(
        !log.contains(KEY_END) && !log.contains("406d61696c"),
        "{log}"
    );
}

/// Only a bitmap scan reads pages concurrently, as many as `effective_io_concurrency` allows.
#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn contract_c103_a_prefetch_reads_all_its_pages_ahead_also_behind_a_pooler() {
    let counter = PageCounter::start().await;
    let server = &counter.server;
    DistantStore::open(server.port).await;
    insert_many_states(&counter);
    server.psql(
        "LOAD 'auto_explain';
        ALTER ROLE ALL SET session_preload_libraries = auto_explain;
        ALTER ROLE ALL SET auto_explain.log_min_duration = 0;
        ALTER ROLE ALL SET auto_explain.log_analyze = on;
        ALTER ROLE ALL SET auto_explain.log_settings = on",
    );
    let pooler = PgBouncer::start(server, 2).await;

    for port in [server.port, pooler.port] {
        let start = server.log().len();
        let distant = DistantStore::open(port).await;
        distant.load_batches().await;

        // Each statement of the script is logged with the text of the whole script.
        let logged_plan = || {
            let log = server.log().split_off(start);
            let mut plans = log.split("Query Text:");
            let is_scan =
                |plan: &&str| plan.contains("count(version)") && plan.contains("Aggregate");
            let plan = plans.find(|plan| is_scan(plan) && plan.contains("Settings:"));
            plan.map(str::to_owned)
        };
        eventually("a batch is prefetched", async || logged_plan().is_some()).await;
        let plan = logged_plan().unwrap();
        for part in [
            "Bitmap Heap Scan on noex_state",
            "Bitmap Index Scan on noex_state_pkey",
            &format!("Heap Blocks: exact={KEYS}\n"),
            "effective_io_concurrency = '64'",
        ] {
            assert!(plan.contains(part), "{part}: {plan}");
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn a_failed_prefetch_fails_no_commit_and_closes_no_connection() {
    let counter = PageCounter::start().await;
    let server = &counter.server;
    let pooler = PgBouncer::start(server, 1).await;
    server.psql("ALTER FUNCTION convert_from RENAME TO missing");

    for (version, port) in [(1, server.port), (2, pooler.port)] {
        let distant = DistantStore::open(port).await;
        let clients = "SELECT pid FROM pg_stat_activity WHERE application_name ~ 'noex' ORDER BY 1";
        let before = server.psql(clients);
        distant.commit_batches(version).await;
        if port == server.port {
            assert_eq!(before.lines().count(), 3);
            assert_eq!(server.psql(clients), before);
        }

        // The batch after the failure has no prefetch.
        let failures = server.log().matches("function convert_from").count();
        assert_eq!(failures as u64, version, "{}", server.log());
    }
}

impl DistantStore {
    async fn open(port: u16) -> Self {
        let proxy = Proxy::with_delay(port, DELAY).await;
        let store = noex_store::open(&postgres_url(proxy.port)).await.unwrap();
        let lease = write_all(&*store, []).await;
        Self {
            store,
            lease,
            _proxy: proxy,
        }
    }

    async fn load_batches(&self) {
        for batch in 0..BATCHES {
            let keys = Vec::from_iter(rows(batch, 1).into_iter().map(|row| row.key));
            let (stored, _) = self.store.read_for_starts(&keys, &[]).await.unwrap();
            assert!(stored.iter().all(Option::is_some));
        }
    }

    async fn commit_batches(&self, version: u64) {
        for batch in 0..BATCHES {
            let commits = rows(batch, version).into_iter().map(Into::into).collect();
            assert_eq!(self.store.write(self.lease, commits).await, Ok(vec![]));
        }
    }
}

/// Inserts the states that [`rows`] returns, among many others. According to the statistics, each
/// kind then has one row.
fn insert_many_states(counter: &PageCounter) {
    counter.server.psql(&format!(
        r"INSERT INTO noex_state SELECT n, int4send(n), 1, 0, NULL, '', 0 FROM generate_series(1, 4) n;
        CREATE INDEX ON noex_state (kind, format);
        ANALYZE noex_state;
        INSERT INTO noex_state
        SELECT 'it''s\ä', int4send(n) || '{KEY_END}'::bytea, 1, 0, NULL, repeat('x', 200)::bytea, 0
        FROM generate_series(0, 50000) n"
    ));
}

/// Each of these rows is on another page.
fn rows(batch: u32, version: u64) -> Vec<Row> {
    let mut rows = Vec::new();
    for number in batch * KEYS..(batch + 1) * KEYS {
        let key = [&(number * 500).to_be_bytes(), KEY_END.as_bytes()].concat();
        rows.push(row(KIND, &key, version));
    }
    rows
}

/// Each key needs a page of the table, and up to three of the index.
fn assert_prefetched(counter: &PageCounter) {
    let pages = prefetched_pages(counter).expect("a batch was prefetched");
    let keys = u64::from(KEYS);
    assert!((2 * keys..=5 * keys).contains(&pages), "{pages} pages");
}

fn prefetched_pages(counter: &PageCounter) -> Option<u64> {
    let costs = counter.take("batches");
    let prefetch = costs
        .iter()
        .find(|cost| cost.statement.contains("count(version)"))?;
    Some(prefetch.pages)
}
