//! Pure: `Status`, the phases of a node in the cluster.

use std::fmt;

use serde::{Deserialize, Serialize};

/// This node's lifecycle phase in the cluster.
///
/// <span class="stab portability">Requires the `cluster` feature (on by default)</span>
///
/// ```text
/// Starting ──joined a cluster, no seeds, or join_timeout──▶ Running ──stop──▶ Stopping ──▶ Stopped
///     └───────────────────────────stop──────────────────────────────────────────▲
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Status {
    /// The node is looking for a cluster, or waiting for the initial sync with the other nodes.
    Starting,
    /// The node is part of a cluster, which may consist of this node alone. The node keeps looking
    /// for other nodes.
    Running,
    /// The node is shutting down: it finishes its work, and then leaves the cluster.
    Stopping,
    /// The node has left the cluster.
    Stopped,
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Stopping => "stopping",
            Self::Stopped => "stopped",
        })
    }
}
