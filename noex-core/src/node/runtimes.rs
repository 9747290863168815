//! The nodes of each tokio runtime, for code that belongs to no process and has entered no node.

use parking_lot::RwLock;
use tokio::runtime::{Handle, Id};

use super::{LocalNode, WeakNode};
use crate::id::Creation;

struct Started {
    runtime: Id,
    creation: Creation,
    node: WeakNode,
}

static STARTED: RwLock<Vec<Started>> = RwLock::new(Vec::new());

/// Registers a node with its tokio runtime.
pub(super) fn add(node: &LocalNode) {
    STARTED.write().push(Started {
        runtime: node.runtime().id(),
        creation: node.creation(),
        node: node.downgrade(),
    });
}

/// Removes a node, if it was not removed before. Also compares the runtime, because nodes of
/// different tests can have the same creation.
pub(super) fn remove(runtime: &Handle, node: Creation) {
    let runtime = runtime.id();
    let is_other = |started: &Started| started.runtime != runtime || started.creation != node;
    STARTED.write().retain(is_other);
}

/// Returns the node of the runtime that this code runs in. Returns `None` if the runtime has no
/// node, or several.
pub(crate) fn node_of_runtime() -> Option<LocalNode> {
    let runtime = Handle::try_current().ok()?.id();
    let started = STARTED.read();
    let mut nodes = started
        .iter()
        .filter(|started| started.runtime == runtime)
        .filter_map(|started| started.node.upgrade());
    let found = (nodes.next(), nodes.next());
    // Release the lock first: dropping the last handle to a node calls `remove`, which takes the
    // lock.
    drop(started);
    match found {
        (node, None) => node,
        (_, Some(_)) => None,
    }
}
