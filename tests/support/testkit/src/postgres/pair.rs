//! `PostgresPair`: a primary and its standby, for one test.

use rustix::process::Signal;

use super::server::PostgresServer;
use crate::machine::free_port;
use crate::proxy::Proxy;

/// How a standby follows its primary.
#[derive(Debug, Clone, Copy)]
pub enum Replication {
    /// A commit waits for the standby.
    Synchronous,
    /// A commit does not wait.
    Asynchronous,
}

/// A primary and its standby.
#[derive(Debug)]
pub struct PostgresPair {
    /// The server that accepts writes.
    pub primary: PostgresServer,
    /// The server that follows it.
    pub standby: PostgresServer,
    /// The proxy through which the standby follows the primary.
    pub proxy: Proxy,
}

impl PostgresPair {
    /// Starts both servers, and waits until the standby follows.
    pub async fn start(replication: Replication) -> Self {
        let primary = PostgresServer::new().await;
        let proxy = Proxy::start(primary.port).await;
        let standby = PostgresServer::standby(proxy.port, free_port()).await;
        let pair = Self {
            primary,
            standby,
            proxy,
        };
        pair.replicate(replication).await;
        pair
    }

    /// Crashes the primary, and promotes the standby. Then starts a new synchronous standby at the
    /// port of the former primary.
    pub async fn fail_over(&mut self) {
        self.primary.stop(Signal::QUIT);
        self.promote().await;
        std::mem::swap(&mut self.primary, &mut self.standby);
        let names = "synchronous_standby_names";
        self.primary.configure(names, "").await;
        self.proxy = Proxy::start(self.primary.port).await;
        self.standby = PostgresServer::standby(self.proxy.port, self.standby.port).await;
        self.replicate(Replication::Synchronous).await;
    }

    /// Returns a URL with both hosts, the primary first.
    pub fn url(&self) -> String {
        let hosts = format!("@127.0.0.1:{},", self.primary.port);
        self.standby.url().replace('@', &hosts)
    }

    /// Lets the standby accept writes.
    pub async fn promote(&self) {
        let promoted = "(SELECT WHERE pg_promote()) promoted";
        assert_eq!(self.standby.count(promoted).await, 1);
    }

    /// Waits until commits wait for the standby, and cancels these waits.
    pub async fn cancel_waits(&self) {
        let cancelled = "(SELECT pg_cancel_backend(pid) FROM pg_stat_activity \
                         WHERE wait_event = 'SyncRep') cancelled";
        self.primary.wait_for_rows(cancelled).await;
    }

    async fn replicate(&self, replication: Replication) {
        let (names, state) = match replication {
            Replication::Synchronous => ("*", "sync"),
            Replication::Asynchronous => ("", "async"),
        };
        let primary = &self.primary;
        primary.configure("synchronous_standby_names", names).await;
        let following =
            format!("pg_stat_replication WHERE state = 'streaming' AND sync_state = '{state}'");
        primary.wait_for_rows(&following).await;
    }
}
