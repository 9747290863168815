//! `Counts`: what the connections of one node share with the rest of it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{LocalNode, Pid};
use parking_lot::Mutex;

/// The numbers of the connections of one node, and what makes an empty list doubtful.
#[derive(Debug, Default)]
pub struct Counts {
    by_server: Mutex<SortedMap<Pid, usize>>,
    reconnects: AtomicU64,
    /// The entities that continue the work of a process that may have had clients.
    successors: Mutex<SortedSet<Pid>>,
    is_shutting_down: AtomicBool,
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

    /// Records that the shutdown of the node has begun. A connection that is dropped from now on
    /// does not mean that its user has left.
    pub fn note_shutdown(&self) {
        self.is_shutting_down.store(true, Ordering::Relaxed);
    }

    /// Records that the previous process of an entity may have had clients. Call this before the
    /// entity starts, and [`take_successor`](Self::take_successor) when it ends.
    pub fn add_successor(&self, entity: Pid) {
        self.successors.lock().insert(entity);
    }

    /// Forgets that an entity was [added](Self::add_successor). Returns `true` if it was.
    pub fn take_successor(&self, entity: Pid) -> bool {
        self.successors.lock().remove(&entity)
    }

    pub(super) fn is_shutting_down(&self) -> bool {
        self.is_shutting_down.load(Ordering::Relaxed)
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
