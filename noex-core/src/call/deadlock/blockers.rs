//! `Blockers`: the processes that one process waits for, directly or through others.

use super::probes::Callee;
use super::waiting_call::waits_of;
use crate::call::CallGuard;
use crate::id::Pid;
use crate::node::LocalNode;
use crate::sorted::{SortedMap, SortedSet};

/// The addresses of the local processes that one process was waiting for.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct Blockers(SortedSet<usize>);

impl Blockers {
    /// Finds those of `pid`. This scans all open calls.
    #[must_use]
    pub fn of(node: &LocalNode, pid: Pid) -> Self {
        let mut callees = SortedMap::<usize, Vec<usize>>::new();
        for wait in waits_of(node, node.deadlines().id()) {
            if let Callee::Process(callee) = wait.callee {
                callees.entry(wait.caller).or_default().push(callee);
            }
        }

        let mut found = SortedSet::new();
        let mut unvisited = Vec::from_iter(node.process(pid).map(|process| process.addr()));
        while let Some(caller) = unvisited.pop() {
            for callee in callees.remove(&caller).unwrap_or_default() {
                found.insert(callee);
                unvisited.push(callee);
            }
        }
        Self(found)
    }

    /// Returns `true` if `pid` is one of them.
    #[must_use]
    pub fn contains(&self, node: &LocalNode, pid: Pid) -> bool {
        node.process(pid)
            .is_some_and(|process| self.0.contains(&process.addr()))
    }

    /// Returns `true` if one of them has made `call`.
    #[must_use]
    pub fn has_made(&self, call: CallGuard) -> bool {
        self.0.contains(&call.caller())
    }
}
