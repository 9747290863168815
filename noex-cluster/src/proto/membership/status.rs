//! Pure: `Status`, the phases of a node in the cluster.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The phase of this node in the cluster.
///
/// ```text
/// Starting ──joined a cluster, no seeds, or join_timeout──▶ Running ──stop──▶ Stopping ──▶ Stopped
///     └───────────────────────────stop──────────────────────────────────────────▲
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Status {
    /// Looking for a cluster, or waiting for the initial sync with its nodes.
    Starting,
    /// Part of a cluster, which may consist of this node alone. It keeps looking for other nodes.
    Running,
    /// Shutting down: the node finishes its work, then leaves the cluster.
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
