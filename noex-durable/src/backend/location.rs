//! `Location`: where a node has last renewed its lease.
//!
//! A location also says which hosts refuse the node's logins. A *refusal* is a wrong password, a
//! user that is missing or may not connect, a rule of `pg_hba.conf`, the same answers from a
//! pooler, or a certificate that either side rejects. A server that is full, starting or silent
//! doesn't refuse. A refusal only counts until the next login at that host begins, so it does not
//! last through an outage. The name of the database comes from the server, with each renewal,
//! because a pooler can map one name to any database.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::Beat;

/// The database in which a node has last renewed its lease. Nodes send this to each other, and only
/// compare its values for equality.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::exhaustive_structs, reason = "only noex-store creates it")]
pub struct Location {
    /// The last renewal that the database has confirmed.
    pub renewal: Beat,
    /// When the server started, in microseconds since 1970.
    pub server_start: i64,
    /// The name of the database, according to the server. A pooler may use another one.
    pub database: String,
    /// The database schema with the tables.
    pub schema: String,
    /// The hosts in the node's address, each with its port and its name for the database.
    pub hosts: BTreeSet<String>,
    /// The one of them through which the lease was renewed.
    pub host: String,
    /// Those of them that now refuse the logins of the node.
    pub refusing_hosts: BTreeSet<String>,
}
