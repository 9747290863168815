//! `ActiveServers`: shows the timers, tasks and streams of running durable servers to their node.

use std::sync::{Arc, Weak};
use std::time::Duration;

use noex_core::call::{Moment, OwedReplies};
use noex_core::sorted::SortedMap;
use noex_core::{LocalNode, Pid};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::context::pending_work::PendingWork;

/// An entity that gets messages more often than this is in use, and never stops early.
const IDLE_TIME_MIN: Duration = Duration::from_secs(10);

/// The plain timers, tasks and streams of a running durable server. A server that has any is
/// [active](crate::lifecycle::ending::Activity::Active).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[expect(
    clippy::exhaustive_enums,
    reason = "noex-placement handles each variant"
)]
pub enum OwnWork {
    /// It has none.
    None,
    /// It has some, but has handled no timer, task result or stream item yet.
    Pending,
    /// It has some, and has handled such a message before.
    Ticking,
}

impl OwnWork {
    /// All variants, in the order in which entities are stopped to make room.
    pub const ALL: [Self; 3] = [Self::None, Self::Pending, Self::Ticking];
}

/// Asks a durable entity to stop now, if its idle timeout would stop it without a further message.
/// Entities that get copies of one request share a scan of the open calls.
#[derive(Debug, Clone, Copy)]
pub struct IdleEarly {
    at: Instant,
    moment: Moment,
}

impl IdleEarly {
    /// Returns a request for the entities that are idle now.
    #[must_use]
    pub fn now() -> Self {
        Self {
            at: Instant::now(),
            moment: Moment::now(),
        }
    }

    /// Returns `true` if `server` has an idle timeout, has handled no message since well before the
    /// request was made, and has no work, reply, group, monitor or link that a stop would end.
    pub(crate) fn applies_to(self, node: &LocalNode, server: Pid, work: &PendingWork) -> bool {
        work.idle_since()
            .is_some_and(|since| since + IDLE_TIME_MIN <= self.at)
            && !node.has_ties(server)
            && work.own_work(node) == OwnWork::None
            && OwedReplies::of(node, server, self.moment).count(node) == 0
    }
}

/// The running durable servers of a node that have ever started a plain timer or a task.
#[derive(Debug, Default)]
pub struct ActiveServers(Mutex<SortedMap<Pid, Weak<PendingWork>>>);

impl ActiveServers {
    /// Returns those of `node`.
    #[must_use]
    pub fn of(node: &LocalNode) -> Arc<Self> {
        node.extension_or_default()
    }

    /// Returns the work that `server` has now. This neither runs nor waits for code of the user.
    #[must_use]
    pub fn own_work(&self, node: &LocalNode, server: Pid) -> OwnWork {
        // A server removes itself before it drops its work, so no last reference is dropped here.
        let servers = self.0.lock();
        let Some(work) = servers.get(&server).and_then(Weak::upgrade) else {
            return OwnWork::None;
        };
        work.own_work(node)
    }

    pub(crate) fn insert(&self, server: Pid, work: &Arc<PendingWork>) {
        self.0.lock().insert(server, Arc::downgrade(work));
    }

    pub(crate) fn remove(&self, server: Pid) {
        self.0.lock().remove(&server);
    }
}
