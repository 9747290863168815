//! `HandQueue`: a job queue in plain SQL.

use std::sync::Arc;
use std::time::Instant;

use noex_testkit::PostgresServer;
use tokio::try_join;
use tokio_postgres::{Client, Statement};

use crate::rounds::{POOL_SIZE, total};

/// An ideal pool: each connection is always busy, and a job takes two commits and three round trips.
pub(super) struct HandQueue(Vec<Arc<Connection>>);

struct Connection {
    client: Client,
    insert: Statement,
    claim: Statement,
    delete: Statement,
}

impl HandQueue {
    pub(super) async fn open(server: &PostgresServer) -> Self {
        let table = "CREATE TABLE job (id bigserial PRIMARY KEY, number bigint)";
        server.execute(table).await;
        let mut pool = Vec::new();
        for _ in 0..POOL_SIZE {
            let client = server.client().await;
            // A plan for a small table would read all of it.
            let settings = "SET enable_seqscan = off";
            client.batch_execute(settings).await.unwrap();
            let insert = "INSERT INTO job (number) VALUES ($1)";
            let claim = "SELECT id, number FROM job ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED";
            let delete = "DELETE FROM job WHERE id = $1";
            pool.push(Arc::new(Connection {
                insert: client.prepare(insert).await.unwrap(),
                claim: client.prepare(claim).await.unwrap(),
                delete: client.prepare(delete).await.unwrap(),
                client,
            }));
        }
        Self(pool)
    }

    /// Returns how many jobs are stored, claimed and deleted in a second.
    pub(super) async fn rate(&self, count: u64) -> f64 {
        let began = Instant::now();
        let done = total(POOL_SIZE, |index| {
            Arc::clone(&self.0[index as usize]).work(count / POOL_SIZE)
        });
        done.await as f64 / began.elapsed().as_secs_f64()
    }
}

impl Connection {
    async fn work(self: Arc<Self>, count: u64) -> u64 {
        for number in 0..count.cast_signed() {
            self.client.execute(&self.insert, &[&number]).await.unwrap();
            while !self.run_oldest().await {}
        }
        count
    }

    /// Returns `false` if other connections have claimed all jobs. The row stays locked while its job
    /// would run, so a crash does not lose it.
    async fn run_oldest(&self) -> bool {
        let begin = self.client.batch_execute("BEGIN");
        let claim = self.client.query_opt(&self.claim, &[]);
        let ((), job) = try_join!(biased; begin, claim).unwrap();
        let commit = self.client.batch_execute("COMMIT");
        let Some(job) = job else {
            commit.await.unwrap();
            return false;
        };
        let id: i64 = job.get(0);
        let delete = async { self.client.execute(&self.delete, &[&id]).await };
        assert_eq!(try_join!(biased; delete, commit).unwrap(), (1, ()));
        true
    }
}
