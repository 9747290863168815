//! `Counts`: the numbers of the connections of one node.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use noex_core::sorted::SortedMap;
use noex_core::{LocalNode, Pid};
use parking_lot::Mutex;

/// The numbers of the connections of one node.
#[derive(Debug, Default)]
pub struct Counts {
    by_server: Mutex<SortedMap<Pid, usize>>,
    reconnects: AtomicU64,
}

impl Counts {
    /// Returns the counts of `node`.
    #[must_use]
    pub fn of(node: &LocalNode) -> Arc<Self> {
        node.extension_or_default()
    }

    /// Returns the number of connections that the servers of this node list.
    #[must_use]
    pub fn total(&self) -> usize {
        self.by_server.lock().values().sum()
    }

    /// Returns the number of connections that one server lists.
    #[must_use]
    pub fn of_server(&self, server: Pid) -> usize {
        self.by_server.lock().get(&server).copied().unwrap_or(0)
    }

    /// Returns how often the clients of this node have got a new snapshot.
    #[must_use]
    pub fn reconnects(&self) -> u64 {
        self.reconnects.load(Ordering::Relaxed)
    }

    /// Returns `true` if a server has clients, or its `#[presence]` has yet to see that they have left.
    #[must_use]
    pub fn is_in_use(&self, server: Pid) -> bool {
        self.by_server.lock().contains_key(&server)
    }

    pub(super) fn set(&self, server: Pid, count: usize) {
        self.by_server.lock().insert(server, count);
    }

    pub(super) fn remove(&self, server: Pid) {
        self.by_server.lock().remove(&server);
    }

    pub(super) fn add_reconnect(&self) {
        self.reconnects.fetch_add(1, Ordering::Relaxed);
    }
}
