//! `DeadlockWatcher`: checks the waiting calls of a node for deadlocks, and reports them.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::time::Instant;

use super::cycles::{Cycle, Edge};
use super::deadlocks::{Deadlock, DeadlockedProcess};
use super::detector::Detector;
use crate::call::call_edge::CallEdge;
use crate::call::cell::{Generation, ReplyCell};
use crate::call::pool;
use crate::node::{LocalNode, WeakNode};
use crate::{EventKind, report};

/// Checks the calls of a node for deadlocks.
#[derive(Debug)]
pub(in crate::call) struct DeadlockWatcher {
    node: WeakNode,
    detector: Detector<WaitingCall>,
}

/// A call that was waiting at the time of a deadlock check.
#[derive(Debug, Clone, Copy)]
struct WaitingCall {
    cell: &'static ReplyCell,
    generation: Generation,
    edge: CallEdge,
}

impl DeadlockWatcher {
    pub(in crate::call) const fn new(node: WeakNode) -> Self {
        Self {
            node,
            detector: Detector::new(),
        }
    }

    /// Runs a check if it is due. `owner` is the id of the node's `Deadlines`, and `began` tells
    /// whether new calls have begun. Returns the time at which this method must be called again,
    /// even if no more calls begin.
    pub(in crate::call) fn check(&mut self, owner: u32, began: bool) -> Option<Instant> {
        let now = Instant::now();
        if began {
            self.detector.handle_calls(now.into_std());
        }
        if self
            .detector
            .poll_timeout()
            .is_some_and(|at| at <= now.into_std())
        {
            let edges = edges_of(owner);
            let took = now.elapsed();
            let deadlocks = self.detector.handle_edges(edges, now.into_std(), took);
            if !deadlocks.is_empty()
                && let Some(node) = self.node.upgrade()
            {
                report(&node, &deadlocks);
            }
        }
        self.detector.poll_timeout().map(Instant::from_std)
    }
}

/// Returns the waiting calls between processes of one node. `owner` is the id of its `Deadlines`.
fn edges_of(owner: u32) -> Vec<Edge<WaitingCall>> {
    let mut edges = Vec::new();
    pool::for_each(|_chunk, cells| {
        edges.extend(cells.iter().filter_map(|cell| edge_of(cell, owner)));
    });
    edges
}

fn edge_of(cell: &'static ReplyCell, owner: u32) -> Option<Edge<WaitingCall>> {
    let generation = cell.waiting()?;
    let edge = cell.edge().get();
    let is_own = cell.timeout_info().is_of(owner);
    // Check the generation again: if the call has ended in the meantime, the values read above may
    // belong to another call.
    let is_edge = is_own && edge.is_edge() && cell.waiting() == Some(generation);
    if !is_edge {
        return None;
    }
    Some(Edge {
        call: WaitingCall {
            cell,
            generation,
            edge,
        },
        caller: edge.caller(),
        callee: edge.callee(),
    })
}

fn report(node: &LocalNode, deadlocks: &[Cycle<WaitingCall>]) {
    let mut stuck: BTreeMap<usize, DeadlockedProcess> = BTreeMap::new();
    let callers = deadlocks.iter().flatten().map(|edge| edge.caller);
    let wanted: Vec<usize> = callers.collect();
    for pid in node.processes() {
        let Some(process) = node.process(pid) else {
            continue;
        };
        let address = Arc::as_ptr(&process).cast::<()>().addr();
        if wanted.contains(&address) {
            let names = process.relations().lock().snapshot().names;
            stuck.insert(address, DeadlockedProcess::new(pid, names));
        }
    }
    for cycle in deadlocks {
        let chain = cycle.iter().map(|edge| stuck.get(&edge.caller).cloned());
        // Skip the cycle if one of its processes has ended in the meantime, because that has ended
        // its call too.
        let Some(chain) = chain.collect::<Option<Vec<_>>>() else {
            continue;
        };
        let deadlock = Deadlock::new(chain);
        let chain = &deadlock;
        report!(
            warn, node, EventKind::Deadlock, %chain,
            "deadlock: these processes wait for each other until one of their calls ends"
        );
        node.deadlock_reports().publish(deadlock);
        fail_one(node, cycle);
    }
}

/// Resolves a deadlock by failing one of its calls: one that was made with `fail_on_deadlock`, or
/// any one if `fail_on_deadlock` is set for the node. Otherwise does nothing.
fn fail_one(node: &LocalNode, cycle: &Cycle<WaitingCall>) {
    let asked = cycle.iter().find(|edge| edge.call.edge.fails_on_deadlock());
    let failing = match asked {
        None if node.deadlock_reports().fails_calls() => cycle.first(),
        asked => asked,
    };
    if let Some(edge) = failing {
        let call = edge.call;
        call.cell.fail_deadlocked(call.generation, call.edge);
    }
}

impl WaitingCall {
    fn key(&self) -> (usize, u64) {
        (
            std::ptr::from_ref(self.cell).addr(),
            self.generation.number(),
        )
    }
}

impl PartialEq for WaitingCall {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for WaitingCall {}

impl PartialOrd for WaitingCall {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for WaitingCall {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key().cmp(&other.key())
    }
}
