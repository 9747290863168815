//! `DynamicChildInfo`: where a dynamic child runs, according to the registry.

use std::sync::Arc;

use noex_core::sorted::sort;
use noex_core::{LocalNode, NodeId, Pid};
use noex_registry::{Probation, Registry};
use serde::{Deserialize, Serialize};

use super::names::{HELPER_PREFIX, item_of};
use super::page::ChildId;

/// A child of a [dynamic](crate::DistributedSupervisor::dynamic) distributed supervisor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DynamicChildInfo {
    /// The name of the child within its supervisor.
    pub id: Arc<str>,
    /// The node that is responsible for the child, or `None` if no node currently is.
    pub node: Option<NodeId>,
    /// The child's process, if it is running.
    pub pid: Option<Pid>,
    /// Whether the child is running.
    pub state: DynamicChildState,
}

/// The state of a dynamic child, as reported in [`DynamicChildInfo`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DynamicChildState {
    /// The child has a process, which may still be in `init`.
    Running,
    /// The child is not running right now. It may be moving to another node, waiting to be
    /// restarted, or waiting for a node or its name to become available.
    Restarting,
    /// The next start is delayed, because the child's node was lost shortly after the previous
    /// start.
    Delayed {
        /// The number of times in a row that the child's node was lost.
        crashes: u32,
    },
}

impl DynamicChildInfo {
    pub(super) fn new(node: &LocalNode, registry: &Registry, name: &str, id: &ChildId) -> Self {
        let item = item_of(name, id);
        let holder = registry.item_holder(&item);
        let pid = registry.whereis(&item);
        let state = match holder.map(|holder| holder.probation) {
            Some(Probation::Delayed(crashes)) => DynamicChildState::Delayed {
                crashes: crashes.into(),
            },
            _ if pid.is_some() => DynamicChildState::Running,
            _ => DynamicChildState::Restarting,
        };
        Self {
            id: Arc::clone(id),
            node: holder.and_then(|holder| node.node_of(holder.node)),
            pid,
            state,
        }
    }
}

/// Returns the names of the dynamic supervisors in the cluster of `node`, sorted.
#[doc(hidden)]
#[must_use]
pub fn dynamic_supervisors(node: &LocalNode) -> Vec<String> {
    let mut names = Vec::new();
    if let Some(registry) = Registry::of(node) {
        for group in registry.groups() {
            names.extend(group.strip_prefix(HELPER_PREFIX).map(str::to_owned));
        }
    }
    sort(&mut names);
    names
}

/// Returns the cluster-wide names of the children that `node` delays, with their crash counts.
#[doc(hidden)]
#[must_use]
pub fn delayed_children(node: &LocalNode) -> Vec<(Arc<str>, u32)> {
    let mut delayed = Vec::new();
    let Some(registry) = Registry::of(node) else {
        return delayed;
    };
    for name in dynamic_supervisors(node) {
        for (item, holder) in registry.item_holders(&item_of(&name, "")) {
            if let Probation::Delayed(crashes) = holder.probation
                && holder.node == node.creation()
            {
                delayed.push((item, crashes.into()));
            }
        }
    }
    delayed
}
