//! Pure: the children of a supervisor, in the order in which they were added.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;

use noex_core::Pid;
use serde::{Deserialize, Serialize};

use super::attempts::Attempts;
use super::child_spec::{ChildId, ChildKind, ChildSpec};
use crate::Restart;

/// The state of a child.
///
/// ```text
///              started                 exit
///   Stopped ───────────►  Running  ───────────►  Restarting
///      ▲                   │   ▲                     │
///      └───────────────────┘   └─────────────────────┘
///       not restarted, or stopped       started
///
///              another process owns its name
///   any state ────────────────────────────────►  Standby  ───────────►  Running
///                                                          name is free
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ChildState {
    /// The child is running, with the given pid.
    Running(Pid),
    /// The child has exited and will be restarted.
    Restarting,
    /// The child is waiting because another process owns its cluster-wide name. That process is
    /// usually on another node that runs the same program. The child starts when the name becomes
    /// free. A [remote](ChildSpec::remote) child is also on standby while no node is available for
    /// it.
    Standby,
    /// The child was stopped, or it exited and will not be restarted.
    Stopped,
}

impl ChildState {
    /// Returns the child's pid, if the child is running.
    #[must_use]
    pub const fn pid(&self) -> Option<Pid> {
        match self {
            Self::Running(pid) => Some(*pid),
            Self::Restarting | Self::Standby | Self::Stopped => None,
        }
    }
}

/// Information about a child.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ChildInfo {
    /// The child's ID within its supervisor.
    pub id: Arc<str>,
    /// The child's pid, if the child is running.
    pub pid: Option<Pid>,
    /// The state of the child.
    pub state: ChildState,
    /// The child's restart policy.
    pub restart: Restart,
    /// Whether the child is itself a supervisor.
    pub kind: ChildKind,
}

/// Counts of a supervisor's children, broken down by state and kind.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ChildCounts {
    /// The total number of children, running or not.
    pub specs: usize,
    /// The number of children that are running.
    pub active: usize,
    /// The number of children that are supervisors.
    pub supervisors: usize,
    /// The number of children that are not supervisors.
    pub workers: usize,
}

/// One child.
#[derive(Debug)]
pub(super) struct Child {
    pub(super) spec: ChildSpec,
    pub(super) state: ChildState,
    /// The child's process. If the child is waiting for its next start, this is the process that
    /// ended.
    last_pid: Option<Pid>,
    pub(super) attempts: Attempts,
    /// Whether the child has not run since it began to stand by.
    pub(super) is_taking_over: bool,
    /// Whether messages are kept for the child.
    pub(super) has_mailbox: bool,
    /// Whether its next restart does not count towards [the limit](super::limits).
    pub(super) has_free_restart: bool,
    /// Whether it has not been started since the last [loss of a node](super::lost_node) that
    /// counted.
    pub(super) predates_last_loss: bool,
}

impl Child {
    /// Returns `true` for a remote child that runs on the same node as `other`.
    pub(super) fn is_remote_beside(&self, other: Pid) -> bool {
        let is_beside = |pid: Pid| pid.creation() == other.creation();
        self.spec.is_remote() && self.state.pid().is_some_and(is_beside)
    }
}

/// All children of a supervisor, in the order in which they were added. Each has a number, its
/// index, which is never reused.
///
/// Each operation on one child takes logarithmic time. The counts are updated with each change.
#[derive(Debug, Default)]
pub(super) struct Children {
    next_index: u64,
    by_index: BTreeMap<u64, Child>,
    /// Leaves out the numbered children, because their ids end in their index.
    by_id: BTreeMap<ChildId, u64>,
    /// The index of each child by its current pid, or by its last pid if the child is waiting for
    /// its next start.
    by_pid: BTreeMap<Pid, u64>,
    active: usize,
    supervisors: usize,
    /// The number of significant children that run or wait for their next start.
    significant: usize,
}

impl Children {
    /// Appends a child. Returns `false` if a child with the same id already exists.
    pub(super) fn add(&mut self, spec: ChildSpec) -> bool {
        if self.find(&spec.id).is_some() {
            return false;
        }
        self.by_id.insert(Arc::clone(&spec.id), self.next_index);
        self.push(spec);
        true
    }

    fn push(&mut self, spec: ChildSpec) {
        let index = self.next_index;
        self.next_index += 1;
        self.supervisors += usize::from(spec.kind == ChildKind::Supervisor);
        let child = Child {
            spec,
            state: ChildState::Stopped,
            last_pid: None,
            attempts: Attempts::default(),
            is_taking_over: false,
            has_mailbox: false,
            has_free_restart: false,
            predates_last_loss: false,
        };
        self.by_index.insert(index, child);
    }

    /// Appends a child, and makes its id unique by adding a number to it. Returns the new id.
    pub(super) fn add_numbered(&mut self, mut spec: ChildSpec) -> ChildId {
        let mut id = String::with_capacity(spec.id.len() + ".18446744073709551615".len());
        id.push_str(&spec.id);
        write!(id, ".{}", self.next_index).expect("a string takes any text");
        spec.id = id.into();
        let id = Arc::clone(&spec.id);
        self.push(spec);
        id
    }

    /// Returns the only index that the child `id` can have. Another child may have it instead.
    fn index_of(&self, id: &str) -> Option<u64> {
        self.by_id.get(id).copied().or_else(|| number_in(id))
    }

    pub(super) fn remove(&mut self, id: &str) {
        let Some(index) = self.find(id).and_then(|_| self.index_of(id)) else {
            return;
        };
        self.set_state(id, ChildState::Stopped);
        self.by_id.remove(id);
        if let Some(child) = self.by_index.remove(&index) {
            self.supervisors -= usize::from(child.spec.kind == ChildKind::Supervisor);
        }
    }

    pub(super) fn set_state(&mut self, id: &str, state: ChildState) {
        let Some(index) = self.index_of(id) else {
            return;
        };
        let child = self.by_index.get_mut(&index);
        let Some(child) = child.filter(|child| *child.spec.id == *id) else {
            return;
        };

        let last_pid = match state {
            ChildState::Running(pid) => Some(pid),
            ChildState::Restarting | ChildState::Standby => child.last_pid,
            ChildState::Stopped => None,
        };
        if child.last_pid != last_pid {
            if let Some(pid) = child.last_pid {
                self.by_pid.remove(&pid);
            }
            if let Some(pid) = last_pid {
                self.by_pid.insert(pid, index);
            }
        }

        self.active -= usize::from(child.state.pid().is_some());
        self.active += usize::from(state.pid().is_some());
        if child.spec.is_significant {
            self.significant -= usize::from(child.state != ChildState::Stopped);
            self.significant += usize::from(state != ChildState::Stopped);
        }

        child.last_pid = last_pid;
        child.state = state;
    }

    pub(super) fn find_mut(&mut self, id: &str) -> Option<&mut Child> {
        let child = self.by_index.get_mut(&self.index_of(id)?);
        child.filter(|child| *child.spec.id == *id)
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Child> {
        self.by_index.values_mut()
    }

    pub(super) fn find(&self, id: &str) -> Option<&Child> {
        let child = self.by_index.get(&self.index_of(id)?);
        child.filter(|child| *child.spec.id == *id)
    }

    /// Returns the child that runs as `pid`.
    pub(super) fn find_running(&self, pid: Pid) -> Option<&Child> {
        let child = self.find_by_pid(pid)?;
        if child.state == ChildState::Running(pid) {
            Some(child)
        } else {
            None
        }
    }

    /// Returns the child that runs as `pid`, or that ran as `pid` and now waits for its next start.
    pub(super) fn find_by_pid(&self, pid: Pid) -> Option<&Child> {
        self.by_index.get(self.by_pid.get(&pid)?)
    }

    /// Returns `true` if both children exist, and `one` was added before `other`.
    pub(super) fn is_before(&self, one: &str, other: &str) -> bool {
        self.find(one).is_some()
            && self.find(other).is_some()
            && self.index_of(one) < self.index_of(other)
    }

    pub(super) fn len(&self) -> usize {
        self.by_index.len()
    }

    /// Returns the number of significant children that run or wait for their next start.
    pub(super) const fn significant(&self) -> usize {
        self.significant
    }

    /// Returns all children, in the order in which they were added.
    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &Child> {
        self.by_index.values()
    }

    /// Returns the child `id` and those that were added after it, in order.
    pub(super) fn iter_from(&self, id: &str) -> impl DoubleEndedIterator<Item = &Child> {
        let index = self.find(id).and_then(|_| self.index_of(id));
        let index = index.unwrap_or(u64::MAX);
        self.by_index.range(index..).map(|(_, child)| child)
    }

    pub(super) fn infos(&self) -> Vec<ChildInfo> {
        let info = |child: &Child| ChildInfo {
            id: Arc::clone(&child.spec.id),
            pid: child.state.pid(),
            state: child.state,
            restart: child.spec.restart,
            kind: child.spec.kind,
        };
        self.iter().map(info).collect()
    }

    pub(super) fn counts(&self) -> ChildCounts {
        ChildCounts {
            specs: self.by_index.len(),
            active: self.active,
            supervisors: self.supervisors,
            workers: self.by_index.len() - self.supervisors,
        }
    }
}

/// Returns the number after the last dot of `id`. The result for a number that no child has is
/// arbitrary. Each start and exit of a dynamic child needs this many times.
fn number_in(id: &str) -> Option<u64> {
    let mut number = 0_u64;
    let mut place = 1_u64;
    for byte in id.bytes().rev() {
        if byte == b'.' {
            return Some(number);
        }
        let digit = u64::from(byte.wrapping_sub(b'0'));
        number = number.wrapping_add(digit.wrapping_mul(place));
        place = place.wrapping_mul(10);
    }
    None
}
