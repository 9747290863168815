//! Supervision trees, and the placement of the children of distributed supervisors.

use std::any::type_name;
use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use noex_core::inspect::ProcessSummary;
use noex_core::{LocalNode, Pid, task};
use noex_gen_server::GenServer;
use noex_supervisor::distributed::{DistributedChildInfo, DistributedSupervisorClient};
use noex_supervisor::supervisor::SupervisorClient;
use noex_supervisor::{DistributedSupervisor, DynamicSupervisor, Supervisor};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::processes::{self, ANSWER_TIMEOUT, unblock};

/// The maximum number of children that are listed for one supervisor, and of all rows.
const CHILDREN_MAX: usize = 100;
const ROWS_MAX: usize = 5_000;

/// A running process in a supervision tree. The rows of its children follow it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TreeRow {
    /// The number of supervisors above the process.
    pub depth: usize,
    /// The id of the child. `None` for a root, below a dynamic supervisor, and below a supervisor
    /// that is too busy to answer.
    pub id: Option<Arc<str>>,
    /// The process.
    pub process: ProcessSummary,
    /// The number of its running children, including those that are not listed.
    pub children: usize,
}

pub(crate) async fn trees(node: &LocalNode) -> Vec<TreeRow> {
    let mut rows = unblock(node, rows_without_ids).await;
    let supervisors = rows.iter().filter(|row| is::<Supervisor>(&row.process));
    let calls = supervisors.map(|row| row.process.pid).map(async |pid| {
        let supervisor = Supervisor::at(pid);
        timeout(ANSWER_TIMEOUT, supervisor.which_children())
            .await
            .ok()?
            .ok()
    });
    let calls = task::within(node, join_all(calls));
    let (local, placed) = tokio::join!(calls, placement(node));
    let local = local
        .into_iter()
        .flatten()
        .flatten()
        .map(|it| (it.pid, it.id));
    let placed = placed.into_values().flatten().map(|it| (it.pid, it.id));
    let mut ids: BTreeMap<_, _> = local.chain(placed).collect();
    for row in &mut rows {
        row.id = ids.remove(&Some(row.process.pid));
    }
    rows
}

/// Builds the trees from the parents of the processes, which also works for blocked supervisors.
fn rows_without_ids(node: &LocalNode) -> Vec<TreeRow> {
    let mut roots = Vec::new();
    let mut children: BTreeMap<Pid, Vec<Pid>> = BTreeMap::new();
    // A supervisor is older than its children, so it comes first.
    for process in processes::all(node) {
        let is_supervisor = is::<Supervisor>(&process)
            || is::<DynamicSupervisor>(&process)
            || is::<DistributedSupervisor>(&process);
        match process.parent.and_then(|parent| children.get_mut(&parent)) {
            Some(siblings) => siblings.push(process.pid),
            None if is_supervisor => roots.push(process.pid),
            None => {}
        }
        if is_supervisor {
            children.insert(process.pid, Vec::new());
        }
    }
    let mut rows = Vec::new();
    let mut stack: Vec<_> = roots.into_iter().rev().map(|pid| (0, pid)).collect();
    while rows.len() < ROWS_MAX
        && let Some((depth, pid)) = stack.pop()
    {
        let Some(process) = node.process_summary(pid) else {
            continue;
        };
        let children = children.remove(&pid).unwrap_or_default();
        let listed = children.iter().take(CHILDREN_MAX);
        stack.extend(listed.rev().map(|child| (depth + 1, *child)));
        rows.push(TreeRow {
            depth,
            id: None,
            process,
            children: children.len(),
        });
    }
    rows
}

fn is<S>(process: &ProcessSummary) -> bool {
    process.server.as_deref() == Some(type_name::<S>())
}

pub(crate) async fn placement(node: &LocalNode) -> BTreeMap<String, Vec<DistributedChildInfo>> {
    let supervisors = unblock(node, DistributedSupervisor::all).await.into_iter();
    let calls = supervisors.map(|(name, supervisor)| async move {
        // The time-out of a call does not fire while the runtime of the node is blocked.
        let children = timeout(ANSWER_TIMEOUT, supervisor.which_children()).await;
        Some((name, children.ok()?.ok()?))
    });
    join_all(calls).await.into_iter().flatten().collect()
}
