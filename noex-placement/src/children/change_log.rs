//! How a host logs that children have come or gone.

use noex_core::log::Escaped;
use noex_core::{EventKind, report};

use super::child_servers::Children;
use crate::host::Change;
use crate::plan::ItemId;

/// The maximum number of child ids in one log line.
const LOGGED_IDS_MAX: usize = 20;

impl Children {
    pub(super) fn log_change(&self, change: Change, items: &[ItemId]) {
        let mut ids = Vec::new();
        for child in items.iter().filter_map(|item| self.children.get(item)) {
            // The first start of a dynamic child is no news.
            if child
                .listed
                .as_ref()
                .is_none_or(|listed| !listed.history.is_new())
            {
                ids.push(child.spec.id());
            }
        }
        if ids.is_empty() {
            return;
        }
        let supervisor = &self.supervisor;
        let count = ids.len();
        let children = first_ids(&ids);

        match change {
            Change::Claimed => report!(
                info, self.node, EventKind::ChildrenClaimed,
                %supervisor, count, children,
                "starting children that no other node runs"
            ),
            Change::Leaving => noex_core::info!(
                supervisor = %Escaped(&supervisor), count, children,
                "moving children to other nodes"
            ),
            Change::TakenOver => noex_core::info!(
                supervisor = %Escaped(&supervisor), count, children,
                "took over children from another node"
            ),
            Change::Lost(winner) => {
                if let Some(workers) = self.workers {
                    return (workers.report_conflict)(&self.node, winner);
                }
                let child = children;
                let winner_node = self.node.node_of(winner.creation());
                report!(
                    warn, self.node, EventKind::NameConflict,
                    %supervisor, child, %winner, winner_node?,
                    "child also runs on another node: stopping it here"
                );
            }
        }
    }
}

/// Formats the first `LOGGED_IDS_MAX` ids for a log line. The full list can have thousands of ids.
fn first_ids(ids: &[&str]) -> String {
    match ids.get(..LOGGED_IDS_MAX) {
        Some(first) if ids.len() > first.len() => format!("{}, …", first.join(", ")),
        _ => ids.join(", "),
    }
}
