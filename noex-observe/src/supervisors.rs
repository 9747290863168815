//! Supervision trees, and the placement of the children of distributed supervisors.

use std::any::type_name;
use std::collections::BTreeMap;
use std::iter::from_fn;
use std::sync::Arc;

use futures_util::future::join_all;
use noex_core::inspect::ProcessSummary;
use noex_core::{CallError, LocalNode, Pid, task};
use noex_gen_server::GenServer;
use noex_placement::{DistributedChildInfo, DistributedSupervisor, DistributedSupervisorClient};
use noex_supervisor::supervisor::SupervisorClient;
use noex_supervisor::{ChildInfo, DynamicSupervisor, Supervisor};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::processes::{self, ANSWER_TIMEOUT, unblock};

/// The maximum number of children listed per supervisor, and the maximum total number of rows.
const CHILDREN_MAX: usize = 100;
const ROWS_MAX: usize = 5_000;

/// The mailbox length above which a supervisor is not called, so that the observer's periodic calls
/// can't fill the mailbox of a blocked supervisor. The limit is high because a failover of entities
/// queues a few thousand messages.
const QUEUED_MAX: usize = 8_192;

/// A row that describes one running process in a supervision tree. The rows for the process's
/// children come after this row.
///
/// <span class="stab portability">Requires the `observe` feature</span>
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TreeRow {
    /// The number of supervisors above the process in the tree, counting only those on the same
    /// node. The depth is 0 if the process's supervisor is on another node.
    pub depth: usize,
    /// The child ID of the process. `None` for a root supervisor, for children of a dynamic
    /// supervisor, and for children of a supervisor that is too busy to answer.
    pub id: Option<Arc<str>>,
    /// The process.
    pub process: ProcessSummary,
    /// The number of running children of this process, including any that are omitted from the list
    /// of rows.
    pub children: usize,
}

pub(crate) async fn trees(node: &LocalNode) -> Vec<TreeRow> {
    let mut rows = unblock(node, rows_without_ids).await;
    let (local, placed) = tokio::join!(children(node, &rows), placement(node));
    let local = local
        .into_values()
        .flatten()
        .map(|child| (child.pid, child.id));
    let placed = placed
        .into_values()
        .flatten()
        .map(|child| (child.pid, child.id));
    let mut ids: BTreeMap<_, _> = local.chain(placed).collect();
    for row in &mut rows {
        row.id = ids.remove(&Some(row.process.pid));
    }
    rows
}

/// Returns the children of each [`Supervisor`] in `rows` that answers in time.
pub(crate) async fn children(node: &LocalNode, rows: &[TreeRow]) -> BTreeMap<Pid, Vec<ChildInfo>> {
    let supervisors = rows.iter().filter(|row| is::<Supervisor>(&row.process));
    let pids: Vec<Pid> = supervisors.map(|row| row.process.pid).collect();
    let calls = pids.into_iter().map(async |pid| {
        let children = ask(node, pid, Supervisor::at(pid).which_children()).await?;
        Some((pid, children))
    });
    task::within(node, join_all(calls))
        .await
        .into_iter()
        .flatten()
        .collect()
}

fn rows_without_ids(node: &LocalNode) -> Vec<TreeRow> {
    let mut forest = Forest::default();
    for process in processes::all(node) {
        forest.add(&process);
    }
    forest.rows(node, |_| CHILDREN_MAX).take(ROWS_MAX).collect()
}

/// Builds the supervision trees from the parent pid of each process. This needs no calls, so it
/// also works if a supervisor is blocked.
#[derive(Debug, Default)]
pub(crate) struct Forest {
    roots: Vec<Pid>,
    /// For each supervisor, its first `CHILDREN_MAX` children and its total number of children.
    children: BTreeMap<Pid, (Vec<Pid>, usize)>,
}

impl Forest {
    /// Adds a process. Processes must be added in pid order, so that a supervisor is added before
    /// its children.
    pub(crate) fn add(&mut self, process: &ProcessSummary) {
        let is_supervisor = is_supervisor(process);
        match process
            .parent
            .and_then(|parent| self.children.get_mut(&parent))
        {
            Some((first, count)) => {
                if *count < CHILDREN_MAX {
                    first.push(process.pid);
                }
                *count += 1;
            }
            None if is_supervisor || remote_parent(process).is_some() => {
                self.roots.push(process.pid);
            }
            None => {}
        }
        if is_supervisor {
            self.children.insert(process.pid, Default::default());
        }
    }

    /// Returns the rows of all trees, with `id` set to `None`. `listed` returns how many children
    /// of a given supervisor to list.
    pub(crate) fn rows(
        &self,
        node: &LocalNode,
        listed: fn(&ProcessSummary) -> usize,
    ) -> impl Iterator<Item = TreeRow> {
        let mut stack: Vec<_> = self.roots.iter().rev().map(|pid| (0, *pid)).collect();
        from_fn(move || {
            let (depth, process) = loop {
                let (depth, pid) = stack.pop()?;
                if let Some(process) = node.process_summary(pid) {
                    break (depth, process);
                }
            };
            let (first, children) = self.children.get(&process.pid).cloned().unwrap_or_default();
            let first = first.into_iter().take(listed(&process));
            stack.extend(first.rev().map(|child| (depth + 1, child)));
            Some(TreeRow {
                depth,
                id: None,
                process,
                children,
            })
        })
    }
}

/// Returns the parent of a process, if that is on another node.
pub(crate) fn remote_parent(process: &ProcessSummary) -> Option<Pid> {
    process
        .parent
        .filter(|parent| parent.creation() != process.pid.creation())
}

pub(crate) fn is_supervisor(process: &ProcessSummary) -> bool {
    is::<Supervisor>(process)
        || is::<DynamicSupervisor>(process)
        || is::<DistributedSupervisor>(process)
}

pub(crate) fn is<S>(process: &ProcessSummary) -> bool {
    process.server.as_deref() == Some(type_name::<S>())
}

pub(crate) async fn placement(node: &LocalNode) -> BTreeMap<String, Vec<DistributedChildInfo>> {
    let calls = unblock(node, DistributedSupervisor::all)
        .await
        .into_iter()
        .map(|(name, supervisor)| async move {
            let children = ask(node, supervisor.pid(), supervisor.which_children()).await?;
            Some((name, children))
        });
    join_all(calls).await.into_iter().flatten().collect()
}

async fn ask<T>(
    node: &LocalNode,
    supervisor: Pid,
    call: impl Future<Output = Result<T, CallError>>,
) -> Option<T> {
    if node.process_summary(supervisor)?.mailbox.len > QUEUED_MAX {
        return None;
    }
    // Use a separate timer, because the call's own timeout does not fire while the node's runtime
    // is blocked.
    timeout(ANSWER_TIMEOUT, call).await.ok()?.ok()
}
