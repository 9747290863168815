//! `Counters`: a table of counters, as durable entities or as plain rows.

use std::time::Duration;

use deadpool_postgres::tokio_postgres::NoTls;
use deadpool_postgres::{Manager, Pool};
use noex::prelude::*;
use noex::store::Store;

use crate::database::Database;

/// From this number on, MessagePack encodes a key as the byte `ce` and four more bytes.
pub(crate) const FIRST_KEY: u32 = 1 << 16;

const PADDING_BYTES: usize = 200;
const POOL_SIZE: usize = 16;

/// The pool has no timeout, so a slow call must not fail either.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone)]
pub(crate) enum Counters {
    Entities(Store),
    /// Each change is one prepared statement.
    Sql(Pool),
}

impl Counters {
    pub(crate) async fn in_entities(url: &str) -> Self {
        let node = Node::current().expect("`noex::main` starts it");
        let store = node.open_store(url).await.expect("the store opens");
        Counter::host(()).await.expect("the host starts");
        Self::Entities(store)
    }

    pub(crate) fn in_sql(url: &str) -> Self {
        let config = url.parse().expect("it is a URL");
        let pool = Pool::builder(Manager::new(config, NoTls)).max_size(POOL_SIZE);
        Self::Sql(pool.build().expect("the pool has no timeouts"))
    }

    /// Stores this many counters with a count of 1.
    pub(crate) async fn fill(&self, database: &Database, rows: u32) {
        let keys = format!("generate_series({FIRST_KEY}, {FIRST_KEY} + {rows} - 1) number");
        match self {
            Self::Entities(_) => {
                // Copying one state is much faster than starting each entity.
                self.add(FIRST_KEY).await;
                let copy = format!(
                    r"INSERT INTO noex_state (kind, key, version, format, data, lease)
                    SELECT kind, '\xce'::bytea || int4send(number), version, format, data, lease
                    FROM noex_state, {keys} WHERE kind = 'counter' AND number > {FIRST_KEY}"
                );
                database.execute(&copy).await;
                database.execute("VACUUM ANALYZE noex_state").await;
            }
            Self::Sql(_) => {
                // The table of noex has the same fill factor.
                let create = format!(
                    "CREATE TABLE counters (key bigint PRIMARY KEY, count bigint, padding text)
                    WITH (fillfactor = 70);
                    INSERT INTO counters SELECT number, 1, repeat('x', {PADDING_BYTES}) FROM {keys}"
                );
                database.execute(&create).await;
                database.execute("VACUUM ANALYZE counters").await;
            }
        }
    }

    /// Adds 1 to a counter, and returns the new count after the commit.
    pub(crate) async fn add(&self, key: u32) -> i64 {
        match self {
            Self::Entities(_) => {
                let count = Counter::of(key).add().timeout(CALL_TIMEOUT).await;
                count.expect("the call succeeds")
            }
            Self::Sql(pool) => {
                let sql = "UPDATE counters SET count = count + 1 WHERE key = $1 RETURNING count";
                let client = pool.get().await.expect("the database runs");
                let statement = client.prepare_cached(sql).await.expect("it is valid");
                let row = client.query_one(&statement, &[&i64::from(key)]).await;
                row.expect("the counter exists").get(0)
            }
        }
    }

    /// Returns the sum of the counts in the database.
    pub(crate) async fn stored_sum(&self, database: &Database) -> i64 {
        let Self::Entities(store) = self else {
            return database
                .number("SELECT sum(count)::bigint FROM counters")
                .await;
        };
        // Equal states have equal counts, so only one state of each group is decoded.
        let groups = "SELECT min(encode(substr(key, 2), 'hex') COLLATE \"C\"), count(*)
            FROM noex_state WHERE kind = 'counter' GROUP BY data";
        let mut sum = 0;
        for group in database.rows(groups).await {
            let key = u32::from_str_radix(group.get(0), 16).expect("a key has four bytes");
            let counter = store.read::<Counter>(key).await.expect("the database runs");
            sum += counter.expect("the counter exists").count * group.get::<_, i64>(1);
        }
        sum
    }

    /// Returns how many batches have been committed. Plain SQL has no batches.
    pub(crate) fn batches(&self) -> u64 {
        match self {
            Self::Entities(store) => store.stats().commits,
            Self::Sql(_) => 0,
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Counter {
    count: i64,
    padding: String,
}

#[noex::server(entity, durable, protocol = "counter")]
impl Counter {
    fn init(_key: u32) -> Self {
        let padding = "x".repeat(PADDING_BYTES);
        Self { count: 0, padding }
    }

    #[call]
    fn add(&mut self) -> i64 {
        self.count += 1;
        self.count
    }
}
