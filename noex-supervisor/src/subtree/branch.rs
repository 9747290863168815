//! `Branch`: the place of a process in the tree below a distributed child.

use std::sync::{Arc, OnceLock, Weak};

use noex_core::sorted::SortedMap;
use noex_core::{LocalNode, NameError, Pid};
use noex_gen_server::Name;
use noex_registry::NameKeeper;
use parking_lot::{Mutex, RwLock};

use super::Subtree;

/// A distributed child, or a supervisor below it. Its descendants find it until it is dropped.
#[derive(Debug)]
pub(crate) struct Branch {
    pub(super) subtree: Subtree,
    pub(super) keeper: NameKeeper,
    /// The process, followed by its ancestors up to the distributed child.
    pub(super) line: Vec<Pid>,
    /// The IDs that lead from the distributed child to this supervisor, each followed by a slash.
    /// `None` if the IDs of its children may mean other children on the next node.
    pub(super) path: Option<String>,
    /// The IDs of its children, if it has a path.
    pub(super) ids: Mutex<SortedMap<Pid, Arc<str>>>,
    /// The sizes of the pools in which this supervisor or one of its ancestors is a partition.
    pub(super) pool_sizes: Vec<usize>,
    /// Those of its children that are partitions, each with the size of its pool.
    pub(super) partitions: Mutex<SortedMap<Pid, usize>>,
    /// The last child that was stopped for a restart.
    restarted: Mutex<Option<Pid>>,
    all: Arc<Branches>,
}

/// An extension of a node: its branches by process.
#[derive(Debug, Default)]
struct Branches(RwLock<SortedMap<Pid, Weak<Branch>>>);

impl Branch {
    /// Adds the branch of a starting supervisor. Returns `None` outside of a distributed child.
    pub(crate) fn join(node: &LocalNode, supervisor: Pid, is_static: bool) -> Option<Arc<Self>> {
        let all = node.extension::<Branches>()?;
        let mut line = Vec::new();
        let mut pid = supervisor;
        let above = loop {
            let found = all.0.read().get(&pid).and_then(Weak::upgrade);
            if let Some(above) = found {
                break above;
            }
            if node.is_remote_child(pid) {
                return None;
            }
            line.push(pid);
            pid = node.parent_of(pid)?;
        };
        let path = match line[..] {
            _ if !is_static => None,
            [] => Some(String::new()),
            [child] => above.path_of(child),
            [..] => None,
        };
        let mut pool_sizes = above.pool_sizes.clone();
        if let Some(child) = line.last() {
            pool_sizes.extend(above.partitions.lock().get(child));
        }
        line.extend(&above.line);

        let branch = Self {
            subtree: above.subtree.clone(),
            keeper: above.keeper.clone(),
            line,
            path,
            ids: Mutex::default(),
            pool_sizes,
            partitions: Mutex::default(),
            restarted: Mutex::default(),
            all,
        };
        Some(branch.add())
    }

    /// Retires the names below those children of this supervisor that no longer run. None of them
    /// may be waiting for a restart.
    pub(crate) fn retire_unused(&self, node: &LocalNode, is_running: &dyn Fn(Pid) -> bool) {
        let is_ended_child = |pair: &[Pid]| pair[1] == self.line[0] && !is_running(pair[0]);
        let is_over = |line: &[Pid]| line.windows(2).any(is_ended_child);
        self.subtree.retire_unused(node, &self.keeper, &is_over);
    }

    /// Records that this supervisor stops `child` for a restart, its own or that of the child.
    pub(crate) fn stops_for_restart(&self, child: Pid) {
        *self.restarted.lock() = Some(child);
    }

    /// Returns `true` if `child` or one of its ancestors is stopped for a restart, or has lost its
    /// parent.
    pub(super) fn is_restarted(&self, node: &LocalNode, mut child: Pid) -> bool {
        for parent in &self.line {
            let branch = self.all.0.read().get(parent).and_then(Weak::upgrade);
            if !node.is_alive(*parent)
                || branch.is_some_and(|branch| *branch.restarted.lock() == Some(child))
            {
                return true;
            }
            child = *parent;
        }
        false
    }

    pub(super) fn forget_child(&self, child: Pid) {
        self.ids.lock().remove(&child);
        self.partitions.lock().remove(&child);
    }

    /// Returns the path of a `child` that is a supervisor.
    fn path_of(&self, child: Pid) -> Option<String> {
        let path = self.path.as_ref()?;
        let id = Arc::clone(self.ids.lock().get(&child)?);
        Some(format!("{path}{id}/"))
    }

    fn add(self) -> Arc<Self> {
        let branch = Arc::new(self);
        let weak = Arc::downgrade(&branch);
        branch.all.0.write().insert(branch.line[0], weak);
        branch
    }
}

impl Drop for Branch {
    fn drop(&mut self) {
        self.all.0.write().remove(&self.line[0]);
    }
}

/// Makes one process of a distributed child the root of a [`Subtree`], while a clone exists.
#[derive(Debug, Clone)]
pub struct Root {
    subtree: Subtree,
    keeper: NameKeeper,
    branch: Arc<OnceLock<Arc<Branch>>>,
}

impl Root {
    /// Creates the root for the next process.
    #[must_use]
    pub fn new(subtree: Subtree, keeper: NameKeeper) -> Self {
        Self {
            subtree,
            keeper,
            branch: Arc::default(),
        }
    }
}

/// Adds the branch before `init` runs.
impl Name for Root {
    fn register(&self, node: &LocalNode, pid: Pid) -> Result<(), NameError> {
        let branch = Branch {
            subtree: self.subtree.clone(),
            keeper: self.keeper.clone(),
            line: vec![pid],
            path: None,
            ids: Mutex::default(),
            pool_sizes: Vec::new(),
            partitions: Mutex::default(),
            restarted: Mutex::default(),
            all: node.extension_or_default(),
        };
        self.branch.get_or_init(|| branch.add());
        Ok(())
    }
}
