//! The nodes of each tokio runtime and the default node, for code that belongs to no process and
//! has entered no node.
//!
//! A plain task has to ask tokio for its runtime each time. A task can enter another runtime at any
//! time, and a library with its own runtime would otherwise sometimes reach the program's servers.

use std::cell::RefCell;
use std::ptr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::RwLock;
use tokio::runtime::{Handle, Id};

use super::handles::NodeHandle;
use super::local_node::Inner;
use super::{LocalNode, WeakNode};
use crate::cores::{Padded, Sharding};

/// The reason why a node did not become the program's default node. The default is unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SetDefaultError {
    /// Another node is the default node, and still runs.
    #[error("another running node is already the default node")]
    Taken,
    /// The node is private.
    #[error("a private node can't be the default node")]
    Private,
    /// The node belongs to a test cluster.
    #[error("a node of a test cluster can't be the default node")]
    TestCluster,
    /// The node has stopped.
    #[error("a stopped node can't be the default node")]
    Stopped,
}

crate::exit_reason_from!(SetDefaultError);

struct Started {
    /// `None` for a private node.
    runtime: Option<Id>,
    is_default: bool,
    /// Identifies the node. Its creation does not, because test clusters with one seed repeat it.
    address: usize,
    node: WeakNode,
    /// Faster to upgrade than `node`, but the node can outlive it.
    first_handle: Weak<NodeHandle>,
}

impl Started {
    fn upgrade(&self) -> Option<LocalNode> {
        match self.first_handle.upgrade() {
            Some(handle) => Some(LocalNode(handle)),
            None => self.node.upgrade(),
        }
    }
}

static STARTED: RwLock<Vec<Started>> = RwLock::new(Vec::new());

/// Counts the changes of [`STARTED`]. It is written under that lock.
static VERSION: Padded<AtomicU64> = Padded::new(AtomicU64::new(0));

/// Spares plain threads the lock in a program that sets no default node.
static HAS_HAD_DEFAULT: AtomicBool = AtomicBool::new(false);

/// The node that a thread has found at this [`VERSION`].
struct Found {
    version: u64,
    /// `None` if the thread was outside of any runtime.
    runtime: Option<Id>,
    handle: Weak<NodeHandle>,
}

thread_local! {
    static LAST_FOUND: RefCell<Option<Found>> = const { RefCell::new(None) };
}

impl LocalNode {
    /// Returns the private nodes of the program that have not been stopped.
    #[doc(hidden)]
    #[must_use]
    pub fn private_nodes() -> Vec<Self> {
        let started = STARTED.read();
        let private = started.iter().filter(|started| started.runtime.is_none());
        private.filter_map(Started::upgrade).collect()
    }

    /// Returns `true` for a node that does not count as one of its runtime.
    #[doc(hidden)]
    #[must_use]
    pub fn is_private(&self) -> bool {
        self.inner().is_private
    }

    /// Returns how many running nodes were started on `runtime`, without the private ones.
    #[doc(hidden)]
    #[must_use]
    pub fn count_on(runtime: &Handle) -> usize {
        let is_on_it = |started: &&Started| started.runtime == Some(runtime.id());
        STARTED.read().iter().filter(is_on_it).count()
    }

    /// Makes this the node of all code that finds no other.
    ///
    /// # Errors
    /// See [`SetDefaultError`].
    #[doc(hidden)]
    pub fn set_default(&self) -> Result<(), SetDefaultError> {
        if self.is_private() {
            return Err(SetDefaultError::Private);
        }
        if self.is_simulated() {
            return Err(SetDefaultError::TestCluster);
        }

        let address = ptr::from_ref(self.inner()).addr();
        let mut started = STARTED.write();
        let is_other_default = |other: &Started| other.is_default && other.address != address;
        let is_taken = started.iter().any(is_other_default);
        let Some(own) = started.iter_mut().find(|own| own.address == address) else {
            return Err(SetDefaultError::Stopped);
        };
        if is_taken {
            return Err(SetDefaultError::Taken);
        }
        own.is_default = true;
        HAS_HAD_DEFAULT.store(true, Ordering::Release);
        VERSION.fetch_add(1, Ordering::Release);
        Ok(())
    }

    /// Undoes [`set_default`](Self::set_default). References to its processes can keep a node in
    /// memory long after it has ended.
    #[doc(hidden)]
    pub fn unset_default(&self) {
        let address = ptr::from_ref(self.inner()).addr();
        let mut started = STARTED.write();
        if let Some(own) = started.iter_mut().find(|own| own.address == address) {
            own.is_default = false;
            VERSION.fetch_add(1, Ordering::Release);
        }
    }

    /// After this, [`current`](Self::current) no longer finds this node through its runtime, or as
    /// the default node.
    #[doc(hidden)]
    pub fn leave_runtime(&self) {
        remove(self.inner());
    }
}

/// Registers a node with its tokio runtime, or as a private one.
pub(super) fn add(node: &LocalNode) {
    let runtime = if node.is_private() {
        None
    } else {
        Some(node.runtime().id())
    };
    let mut started = STARTED.write();
    VERSION.fetch_add(1, Ordering::Release);
    started.push(Started {
        runtime,
        is_default: false,
        address: ptr::from_ref(node.inner()).addr(),
        node: node.downgrade(),
        first_handle: Arc::downgrade(&node.0),
    });
}

/// Removes a node, if it was not removed before.
pub(super) fn remove(node: &Inner) {
    let address = ptr::from_ref(node).addr();
    let mut started = STARTED.write();
    VERSION.fetch_add(1, Ordering::Release);
    started.retain(|started| started.address != address);
}

/// Returns the node of the runtime that this code runs in, or else the default node. Returns `None`
/// if the runtime has several nodes. Usually takes no lock.
pub(crate) fn node_of_runtime_or_default() -> Option<LocalNode> {
    // The runtime can't be remembered, because any task can enter another one at any time.
    let runtime = Handle::try_current().ok().map(|runtime| runtime.id());
    let version = VERSION.load(Ordering::Acquire);
    // Access fails while the thread exits.
    let known = LAST_FOUND.try_with(|last| match &*last.borrow() {
        Some(last) if last.version == version && last.runtime == runtime => last.handle.upgrade(),
        Some(_) | None => None,
    });
    if let Ok(Some(handle)) = known {
        return Some(LocalNode(handle));
    }

    if runtime.is_none() && !HAS_HAD_DEFAULT.load(Ordering::Acquire) {
        return None;
    }
    let node = find(runtime)?;
    // Several threads can use a current-thread runtime's node if it is the default node.
    if node.sharding() != Sharding::Off || runtime != Some(node.runtime().id()) {
        let found = Found {
            version,
            runtime,
            handle: Arc::downgrade(&node.clone_for_thread().0),
        };
        let _exiting = LAST_FOUND.try_with(|last| last.replace(Some(found)));
    }
    Some(node)
}

fn find(runtime: Option<Id>) -> Option<LocalNode> {
    let started = STARTED.read();
    let mut nodes = started
        .iter()
        .filter(|started| runtime.is_some() && started.runtime == runtime)
        .filter_map(Started::upgrade);
    let found = (nodes.next(), nodes.next());
    if found.0.is_none() {
        return started.iter().find(|node| node.is_default)?.upgrade();
    }
    // Release the lock first: dropping the last handle to a node calls `remove`, which takes the
    // lock.
    drop(started);
    match found {
        (node, None) => node,
        (_, Some(_)) => None,
    }
}
