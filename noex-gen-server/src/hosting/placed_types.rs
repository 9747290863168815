//! Finds calls by a local name to a server that can run on any node. This is not part of the public
//! API.

use noex_core::sorted::SortedSet;
use noex_core::{CallError, EventKind, LocalNode, report};
use parking_lot::Mutex;

/// The names of the types that a node hosts as entities or as distributed children.
#[derive(Default)]
struct PlacedTypes(Mutex<SortedSet<&'static str>>);

/// Records that `node` hosts servers of the type with this name.
pub fn add(node: &LocalNode, server: &'static str) {
    let types = node.extension_or_default::<PlacedTypes>();
    types.0.lock().insert(server);
}

/// Returns the error of a message to a local name that no process has.
#[cold]
pub(crate) fn missing_name(node: &LocalNode, name: &str, server: &'static str) -> CallError {
    let types = node.extension::<PlacedTypes>();
    if types.is_some_and(|types| types.0.lock().contains(server)) {
        report!(
            warn,
            node,
            EventKind::ProgrammingError,
            server,
            name,
            "no server has this local name here, and servers of its type can run on any node: call \
             a distributed child by `Global(\"SUPERVISOR/ID\")`, and an entity by `of(key)`"
        );
    }
    CallError::NoProcess
}
