//! `Database`: a direct connection that prepares and observes a PostgreSQL server on this machine.

use std::collections::BTreeMap;
use std::time::Duration;

use deadpool_postgres::tokio_postgres::{Client, NoTls, Row, connect};

pub(crate) struct Database(Client);

/// The CPU time of each server process, by process ID.
pub(crate) struct CpuTimes(BTreeMap<i32, Duration>);

impl Database {
    pub(crate) async fn connect(url: &str) -> Self {
        let (client, connection) = connect(url, NoTls).await.expect("the database runs");
        tokio::spawn(connection);
        Self(client)
    }

    pub(crate) async fn execute(&self, sql: &str) {
        self.0.batch_execute(sql).await.expect(sql);
    }

    pub(crate) async fn rows(&self, sql: &str) -> Vec<Row> {
        self.0.query(sql, &[]).await.expect(sql)
    }

    pub(crate) async fn number(&self, sql: &str) -> i64 {
        self.rows(sql).await[0].get(0)
    }

    /// Returns how many multixact IDs the server has assigned.
    pub(crate) async fn multixacts(&self) -> i64 {
        self.number("SELECT mxid_age('1')::bigint").await
    }

    /// Counts the connections other than this one.
    pub(crate) async fn connections(&self) -> i64 {
        let sql = "SELECT count(*) - 1 FROM pg_stat_activity WHERE backend_type = 'client backend'";
        self.number(sql).await
    }

    /// Includes the background processes, but not the process of this connection.
    pub(crate) async fn cpu_times(&self) -> CpuTimes {
        let sql = "SELECT pid FROM pg_stat_activity WHERE pid <> pg_backend_pid()";
        let mut times = BTreeMap::new();
        for row in self.rows(sql).await {
            let pid: i32 = row.get(0);
            // The process can have exited since the query.
            if let Ok(stat) = std::fs::read_to_string(format!("/proc/{pid}/schedstat")) {
                let (nanos, _) = stat.split_once(' ').expect("the time comes first");
                let nanos = nanos.parse().expect("a time is a number");
                times.insert(pid, Duration::from_nanos(nanos));
            }
        }
        CpuTimes(times)
    }
}

impl CpuTimes {
    /// Leaves out the processes that have exited in between.
    pub(crate) fn since(&self, earlier: &Self) -> Duration {
        let mut total = Duration::ZERO;
        for (pid, time) in &self.0 {
            total += *time - earlier.0.get(pid).copied().unwrap_or_default();
        }
        total
    }
}
