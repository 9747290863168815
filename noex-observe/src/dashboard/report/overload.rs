//! Pure: `Overload`, the servers of one node that refuse calls.

use std::collections::BTreeSet;

use noex_core::Pid;
use noex_core::inspect::ProcessSummary;

use super::names::short_type;
use crate::trouble::Refusals;

/// The servers of one node that refuse calls, at one scan.
#[derive(Debug, Clone)]
pub(crate) struct Overload {
    pub(crate) servers: usize,
    /// Their types, without paths.
    pub(crate) types: BTreeSet<String>,
    /// The calls that they have refused since each of them became overloaded.
    pub(crate) refused: u64,
    /// The calls that they refuse per second.
    pub(crate) rate: f32,
    pub(crate) worst: Worst,
}

/// The server that has refused most calls.
#[derive(Debug, Clone)]
pub(crate) struct Worst {
    pub(crate) pid: Pid,
    /// Its type, until the inventory has found its name or its key.
    pub(crate) name: String,
    pub(crate) queued: usize,
    refused: u64,
}

impl Overload {
    /// Returns the overload of one server. `frequency` is the number of scans per second.
    pub(crate) fn of(process: &ProcessSummary, refusals: Refusals, frequency: f32) -> Self {
        let server = short_type(process.server.as_deref().unwrap_or("none"));
        Self {
            servers: 1,
            types: [server.clone()].into(),
            refused: refusals.count,
            rate: refusals.in_last_scan as f32 * frequency,
            worst: Worst {
                pid: process.pid,
                name: server,
                queued: process.mailbox.len,
                refused: refusals.count,
            },
        }
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.servers += other.servers;
        self.types.extend(other.types);
        self.refused += other.refused;
        self.rate += other.rate;
        if other.worst.refused > self.worst.refused {
            self.worst = other.worst;
        }
    }

    /// Whether it is shown as a problem of the node, instead of one server.
    pub(crate) const fn is_of_node(&self) -> bool {
        self.servers > 1
    }

    /// Whether a long mailbox of this process is a symptom of the overload. `server` is its type,
    /// without paths.
    pub(crate) fn covers(&self, pid: &str, server: Option<&str>) -> bool {
        if self.is_of_node() {
            server.is_some_and(|server| self.types.contains(server))
        } else {
            pid == self.worst.pid.to_string()
        }
    }
}
