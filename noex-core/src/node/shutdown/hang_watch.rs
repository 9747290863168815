//! Pure: `HangWatch`, which tells the linked servers that hang from those that make progress.
//!
//! A stopping node waits for orphans in several steps. The watch lasts for all of them, so that a
//! handler doesn't get its time again in each step.
//!
//! An orphan hangs if it has taken no message for the time of one server. Continuations and
//! `terminate` belong to the message before them. Supervisors and owners that stop their children
//! never hang, because those children have their own limits.
//!
//! Between two roots, the node only stops waiting for a child that hangs. It kills the child after
//! the last root, because the kill could reach an older server through a link.

use std::time::{Duration, Instant};

use crate::id::Pid;
use crate::sorted::SortedMap;

/// How often a node that waits for linked servers looks at them.
pub(super) const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// The least time between the exit of a parent and the kill of its child, because that exit may be
/// just what ends the child's long handler.
const ORPHAN_TIME_MIN: Duration = Duration::from_secs(1);

/// What a linked server is doing at one moment.
#[derive(Debug, Clone, Copy)]
pub(in crate::node) struct Reading {
    pub(in crate::node) pid: Pid,
    pub(in crate::node) activity: Activity,
    /// Whether it has to stop, because its parent has exited.
    pub(in crate::node) is_orphan: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::node) enum Activity {
    /// It waits for a message, or for children that have their own limits.
    Waiting,
    /// It is busy with the last of the messages that it has `taken`, or with `terminate` after it.
    Handling { taken: u64 },
}

/// The linked servers, as of the last look.
#[derive(Debug, Default)]
pub(in crate::node) struct HangWatch {
    servers: SortedMap<Pid, Watched>,
    last_look: Option<Instant>,
    /// Whether an orphan has spent all of its time in one handler.
    has_seen_hang: bool,
}

#[derive(Debug, Clone, Copy)]
struct Watched {
    activity: Activity,
    activity_since: Instant,
    orphan_since: Option<Instant>,
    is_in_long_handler: bool,
}

impl HangWatch {
    /// Records a look, and forgets the servers without a reading. A handler may take `limit`.
    pub(super) fn record(&mut self, readings: &[Reading], limit: Duration, now: Instant) {
        let before = std::mem::take(&mut self.servers);
        for reading in readings {
            let earlier = before.get(&reading.pid);
            let activity_since = match earlier {
                Some(earlier) if earlier.activity == reading.activity => earlier.activity_since,
                Some(_) | None => now,
            };
            let mut orphan_since = earlier.and_then(|earlier| earlier.orphan_since);
            if reading.is_orphan {
                orphan_since.get_or_insert(now);
            }

            let is_in_long_handler =
                reading.activity != Activity::Waiting && now - activity_since >= limit;
            if is_in_long_handler && orphan_since.is_some_and(|since| now - since >= limit) {
                self.has_seen_hang = true;
            }
            let watched = Watched {
                activity: reading.activity,
                activity_since,
                orphan_since,
                is_in_long_handler,
            };
            self.servers.insert(reading.pid, watched);
        }
        self.last_look = Some(now);
    }

    pub(super) fn is_look_due(&self, now: Instant) -> bool {
        self.last_look
            .is_none_or(|last| now - last >= LOOK_INTERVAL)
    }

    /// Returns the servers of the last look, or `None` before the first one.
    pub(super) fn servers(&self) -> Option<Vec<Pid>> {
        self.last_look?;
        Some(self.servers.keys().copied().collect())
    }

    /// Returns `true` if `pid` has been in its handler for the limit, with or without a parent.
    pub(super) fn is_in_long_handler(&self, pid: Pid) -> bool {
        self.servers
            .get(&pid)
            .is_some_and(|server| server.is_in_long_handler)
    }

    /// Returns the earliest time at which all of these orphans may be killed.
    pub(super) fn earliest_kill(&self, orphans: &[Pid]) -> Option<Instant> {
        let orphan_since = |pid| self.servers.get(pid)?.orphan_since;
        Some(orphans.iter().filter_map(orphan_since).max()? + ORPHAN_TIME_MIN)
    }

    /// Returns `true` if `pid` is an orphan that is not worth waiting for. The first one to hang
    /// gets the whole limit after its parent's exit. Later ones have had that time beside it.
    pub(super) fn hangs(&self, pid: Pid) -> bool {
        let Some(server) = self.servers.get(&pid) else {
            return false;
        };
        // A server that has only just lost its parent may not have run since.
        let was_orphan_before = server
            .orphan_since
            .is_some_and(|since| Some(since) < self.last_look);
        self.has_seen_hang && server.is_in_long_handler && was_orphan_before
    }
}
