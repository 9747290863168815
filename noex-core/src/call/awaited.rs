//! `Awaited`: the processes and nodes from which a process expects replies.

use super::pool;
use crate::id::{NodeId, Pid};
use crate::node::LocalNode;
use crate::sorted::{SortedSet, sort};

/// The processes and nodes from which a process is awaiting replies to its calls.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Awaited {
    /// The called processes that are on the caller's node.
    pub processes: Vec<Pid>,
    /// The other nodes from which a reply is expected.
    pub nodes: Vec<NodeId>,
}

impl LocalNode {
    /// Returns the targets of the open calls of `pid`, a process of this node. This is slow: it
    /// scans all open calls, and the table of processes.
    #[doc(hidden)]
    #[must_use]
    pub fn awaited_by(&self, pid: Pid) -> Awaited {
        let Some(caller) = self.process(pid).map(|process| process.addr()) else {
            return Awaited::default();
        };

        let mut callees = SortedSet::new();
        pool::for_each(|_chunk, cells| {
            let own = cells
                .iter()
                .filter(|cell| cell.waiting().is_some())
                .map(|cell| cell.edge().get())
                .filter(|edge| edge.is_edge() && edge.caller() == caller);
            callees.extend(own.map(|edge| edge.callee()));
        });

        let mut processes = Vec::from_iter(self.pids_at(&callees).into_values());
        sort(&mut processes);
        let mut nodes = self.outbound_calls().holders_for(caller);
        nodes.remove(&self.creation());
        Awaited {
            processes,
            nodes: nodes
                .into_iter()
                .filter_map(|creation| self.node_of(creation))
                .collect(),
        }
    }
}
