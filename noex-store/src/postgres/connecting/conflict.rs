//! `Conflict`: several different servers that have one store, and can all commit.
//!
//! `docs/design/which-store.md` explains the rules.

use std::time::Duration;

use noex_durable::backend::BackendError;
use tokio::time::sleep;

use super::connection::{Connection, Tables};
use super::lease_activity::{Beats, LeaseActivity};
use super::lineage::Server;
use super::timeouts::LOGIN_TIME_MAX;
use crate::postgres::endpoint::address::Address;
use crate::postgres::statements::sql::Statement;

/// The time between the two readings of the leases. A node renews its lease three times in it.
const OBSERVATION: Duration = Duration::from_millis(1_500);

static LEASES: Statement<'_> = Statement {
    text: "SELECT id, beat FROM {schema}.noex_lease WHERE {guard}",
    types: &[],
};

pub(super) const REMEDY: &str = "stop the server that is no longer the primary, or remove it from \
    the address";

#[derive(Debug)]
pub(super) struct Conflict {
    pub(super) servers: Vec<Server>,
    /// One for each server.
    pub(super) activities: Vec<LeaseActivity>,
    /// Whether any server had a lease. A primary that has failed keeps those of its nodes.
    pub(super) has_leases: bool,
}

impl Conflict {
    /// Finds out which of the servers are in use.
    pub(super) async fn observe(
        connections: &[Connection],
        tables: &Tables,
    ) -> Result<Self, BackendError> {
        let mut before = Vec::new();
        for connection in connections {
            before.push(read_leases(connection, tables).await?);
        }
        sleep(OBSERVATION).await;

        let mut activities = Vec::new();
        for (connection, before) in connections.iter().zip(&before) {
            let after = read_leases(connection, tables).await?;
            activities.push(LeaseActivity::between(before, &after));
        }
        Ok(Self {
            servers: Vec::from_iter(connections.iter().map(|connection| connection.server)),
            activities,
            has_leases: before.iter().any(|beats| !beats.is_empty()),
        })
    }

    /// Returns the position of the server that nodes use, unless they use several or none.
    pub(super) fn only_used(&self) -> Option<usize> {
        LeaseActivity::only_used(&self.activities)
    }

    /// Says why a node can't choose, and what to do.
    pub(super) fn explain(
        &self,
        address: &Address,
        precedes: impl Fn(&Server, &Server) -> bool,
    ) -> String {
        let servers = self.describe(address, precedes);
        format!("several servers accept writes to this store: {servers}; {REMEDY}")
    }

    /// Lists the servers, with what an operator needs in order to choose one. `precedes` says whether
    /// its first argument became a primary before the second.
    pub(super) fn describe(
        &self,
        address: &Address,
        precedes: impl Fn(&Server, &Server) -> bool,
    ) -> String {
        let mut parts = Vec::new();
        for (server, activity) in self.servers.iter().zip(&self.activities) {
            let usage = match activity {
                LeaseActivity::Idle => "no node uses it",
                LeaseActivity::Renewed { .. } => "nodes use it",
            };
            let is_latest = self.servers.iter().any(|other| precedes(other, server))
                && !self.servers.iter().any(|other| precedes(server, other));
            let promotion = if is_latest { ", promoted last" } else { "" };
            let host = address.host_name(server.host);
            parts.push(format!("{host} ({usage}{promotion})"));
        }
        parts.join(" and ")
    }
}

/// Keeps the first connection to each server, and closes the others.
pub(super) async fn one_for_each_server(connections: Vec<Connection>) -> Vec<Connection> {
    let mut kept: Vec<Connection> = Vec::new();
    for connection in connections {
        let id = connection.server.id;
        if kept.iter().any(|earlier| earlier.server.id == id) {
            connection.close().await;
        } else {
            kept.push(connection);
        }
    }
    kept
}

/// Returns the connection at `position`, and closes the others.
pub(super) async fn keep_only(mut connections: Vec<Connection>, position: usize) -> Connection {
    let kept = connections.swap_remove(position);
    for other in connections {
        other.close().await;
    }
    kept
}

pub(super) async fn read_leases(
    connection: &Connection,
    tables: &Tables,
) -> Result<Beats, BackendError> {
    let rows = connection
        .query(tables, &LEASES, &[], LOGIN_TIME_MAX)
        .await?;
    Ok(rows.iter().map(|row| (row.get(0), row.get(1))).collect())
}
