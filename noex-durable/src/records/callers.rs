//! `Callers`: until when the unconfirmed commits of a server are of use to its callers.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use noex_core::LocalNode;
use tokio::time::Instant;

/// The values of a time that are not nanoseconds since the start of the node.
const NONE: u64 = 0;
const FOR_EVER: u64 = u64::MAX;

/// It has no lock, because the task that writes for all servers reads it.
#[derive(Debug)]
pub(super) struct Callers {
    /// The latest deadline. It is [`NONE`] while all commits are stored, and [`FOR_EVER`] if one has
    /// other work than that of calls.
    deadline: AtomicU64,
    /// When the state was loaded, until the first callback has ended.
    loaded_at: AtomicU64,
}

impl Callers {
    pub(super) fn new(node: &LocalNode) -> Self {
        Self {
            deadline: AtomicU64::new(NONE),
            loaded_at: AtomicU64::new(nanos(node, Instant::now())),
        }
    }

    /// Records that a call with this `deadline`, or other work, waits for a commit.
    pub(super) fn add(&self, node: &LocalNode, deadline: Option<Instant>) {
        let until = deadline.map_or(FOR_EVER, |deadline| nanos(node, deadline));
        self.deadline.fetch_max(until, Ordering::Relaxed);
    }

    /// Records that all commits are stored.
    pub(super) fn clear(&self) {
        self.deadline.store(NONE, Ordering::Relaxed);
    }

    pub(super) fn has_commit(&self) -> bool {
        self.deadline.load(Ordering::Relaxed) != NONE
    }

    /// Returns `None` unless only calls wait for the commits.
    pub(super) fn deadline(&self, node: &LocalNode) -> Option<Instant> {
        match self.deadline.load(Ordering::Relaxed) {
            NONE | FOR_EVER => None,
            nanos => Some(node.started() + Duration::from_nanos(nanos)),
        }
    }

    /// Returns the time since the load, and `None` from then on.
    pub(super) fn take_start_time(&self, node: &LocalNode) -> Option<Duration> {
        let loaded_at = self.loaded_at.load(Ordering::Relaxed);
        if loaded_at == NONE {
            return None;
        }
        self.loaded_at.store(NONE, Ordering::Relaxed);
        Some((node.started() + Duration::from_nanos(loaded_at)).elapsed())
    }
}

fn nanos(node: &LocalNode, time: Instant) -> u64 {
    let nanos = (time - node.started()).as_nanos();
    u64::try_from(nanos).unwrap_or(FOR_EVER).max(1)
}
