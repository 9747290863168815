//! Sessions with a [`PostgresServer`].

use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio_postgres::{Client, NoTls};

use super::server::{PostgresServer, SERVER_TIMEOUT};
use crate::wait::eventually_within;

/// Opens a session with the database at `url`.
pub async fn connect(url: &str) -> Client {
    let (client, connection) = tokio_postgres::connect(url, NoTls).await.unwrap();
    tokio::spawn(connection);
    client
}

impl PostgresServer {
    /// Suspends all processes of the server. Its port still accepts connections.
    pub async fn freeze(&mut self) {
        let client = self.client().await;
        let postmaster = self.running();
        postmaster.signal(Signal::STOP);
        let postmaster = Pid::from_raw(postmaster.pid().cast_signed()).unwrap();
        self.frozen.push(postmaster);
        let rows = client.query("SELECT pid FROM pg_stat_activity", &[]).await;
        for row in rows.unwrap() {
            let pid = Pid::from_raw(row.get(0)).unwrap();
            let _already_ended = kill_process(pid, Signal::STOP);
            self.frozen.push(pid);
        }
    }

    /// Suspends the server for this `time`.
    pub async fn pause(&mut self, time: Duration) {
        self.freeze().await;
        tokio::time::sleep(time).await;
        for pid in self.frozen.drain(..) {
            let _already_ended = kill_process(pid, Signal::CONT);
        }
    }

    /// Opens a session as the superuser.
    pub async fn client(&self) -> Client {
        connect(&self.url()).await
    }

    /// Runs statements in a new session.
    pub async fn execute(&self, sql: &str) {
        self.client().await.batch_execute(sql).await.unwrap();
    }

    /// Counts `rows`, which is what follows `FROM` in a query.
    pub async fn count(&self, rows: &str) -> i64 {
        let sql = format!("SELECT count(*) FROM {rows}");
        self.client()
            .await
            .query_one(&sql, &[])
            .await
            .unwrap()
            .get(0)
    }

    /// Changes a setting of the whole server, and waits until new sessions have it.
    pub async fn configure(&self, name: &str, value: &str) {
        let change = format!("ALTER SYSTEM SET {name} = '{value}'");
        self.execute(&change).await;
        self.execute("SELECT pg_reload_conf()").await;
        let changed = format!("pg_settings WHERE name = '{name}' AND setting = '{value}'");
        self.wait_for_rows(&changed).await;
    }

    /// Waits until [`count`](Self::count) finds a row.
    pub(super) async fn wait_for_rows(&self, rows: &str) {
        eventually_within(SERVER_TIMEOUT, rows, async || self.count(rows).await > 0).await;
    }
}
