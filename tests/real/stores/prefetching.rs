//! Tests the prefetch of slow batches. A delayed link makes each batch slow enough for a trial.

use std::sync::Arc;
use std::time::Duration;

use noex_durable::backend::{Backend, LeaseId, Row};
use noex_testkit::{PgBouncer, Proxy, postgres_url};
use test_stores::growth::PageCounter;

use crate::stores::conformance::{row, write_all};

const DELAY: Duration = Duration::from_millis(25);
const KEYS: u32 = 16;

/// The third batch is the first one with a prefetch.
const BATCHES: u32 = 4;

/// A quote, a backslash and a character of several bytes.
const KIND: &str = "it's\\ä";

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
    // According to these statistics, each kind has one row.
    counter.server.psql(
        r"INSERT INTO noex_state SELECT n, int4send(n), 1, 0, NULL, '', 0 FROM generate_series(1, 4) n;
        CREATE INDEX ON noex_state (kind, format);
        ANALYZE noex_state;
        INSERT INTO noex_state SELECT 'it''s\ä', int4send(n), 1, 0, NULL, repeat('x', 200)::bytea, 0
        FROM generate_series(0, 50000) n",
    );
    counter.reset();

    for batch in 0..BATCHES {
        let keys = Vec::from_iter(rows(batch, 1).into_iter().map(|row| row.key));
        let (stored, _) = distant.store.read_for_starts(&keys, &[]).await.unwrap();
        assert!(stored.iter().all(Option::is_some));
    }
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

    async fn commit_batches(&self, version: u64) {
        for batch in 0..BATCHES {
            let commits = rows(batch, version).into_iter().map(Into::into).collect();
            assert_eq!(self.store.write(self.lease, commits).await, Ok(vec![]));
        }
    }
}

/// Each of these rows is on another page.
fn rows(batch: u32, version: u64) -> Vec<Row> {
    let numbers = batch * KEYS..(batch + 1) * KEYS;
    Vec::from_iter(numbers.map(|number| row(KIND, &(number * 500).to_be_bytes(), version)))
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
