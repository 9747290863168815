//! Pure: `StopOrder`, the order in which a node stops the processes that have no parent.
//!
//! They stop one after the other, the newest first. If that would leave too little time for the
//! rest, a slow process no longer stops alone: all others of its type are asked too. An older
//! server of another type, which they may need, still outlives them.

use std::time::Duration;

use crate::id::Pid;
use crate::sorted::SortedMap;

/// The type of a server. All processes that are not servers count as one type.
pub(in crate::node) type ServerType = Option<&'static str>;

/// A process that was started without a link.
#[derive(Debug, Clone, Copy)]
pub(in crate::node) struct Root {
    pub(in crate::node) pid: Pid,
    pub(in crate::node) server: ServerType,
}

/// The processes that were not yet asked to stop.
#[derive(Debug)]
pub(in crate::node) struct StopOrder {
    /// The oldest first.
    left: Vec<Root>,
    /// How many of each type are left.
    counts: SortedMap<ServerType, u32>,
    /// The time for all processes.
    total: Duration,
    /// The longest time that a process, or a type that stopped together, has taken so far.
    longest: Duration,
    /// The time that was spent waiting for linked children.
    lent: Duration,
}

impl StopOrder {
    /// `roots` has the oldest first.
    pub(in crate::node) fn new(roots: Vec<Root>, total: Duration) -> Self {
        let mut counts = SortedMap::new();
        for root in &roots {
            *counts.entry(root.server).or_default() += 1;
        }
        Self {
            left: roots,
            counts,
            total,
            longest: Duration::ZERO,
            lent: Duration::ZERO,
        }
    }

    /// Removes the newest process.
    pub(super) fn take_next(&mut self) -> Option<Root> {
        let root = self.left.pop()?;
        *self.counts.entry(root.server).or_default() -= 1;
        Some(root)
    }

    /// Removes all processes of one type, and returns the newest first.
    pub(super) fn take_type(&mut self, server: ServerType) -> Vec<Root> {
        self.counts.remove(&server);
        let taken = self.left.extract_if(.., |root| root.server == server);
        let mut taken = Vec::from_iter(taken);
        taken.reverse();
        taken
    }

    /// Records how long a process, or a type that stopped together, has taken.
    pub(super) fn record(&mut self, taken: Duration) {
        self.longest = self.longest.max(taken);
    }

    /// Records how long the node has waited for linked children before its next process.
    pub(super) fn record_children(&mut self, taken: Duration) {
        self.lent += taken;
    }

    /// Returns how long the linked children of earlier processes may delay the one that was just
    /// taken, which they may need. This is the time that the rest can't use, even if they all take
    /// `each`. If there is none, the children share a small part of the total.
    pub(super) fn time_for_children(&self, each: Duration, time_left: Duration) -> Duration {
        let count = u32::try_from(self.left.len() + 1).unwrap_or(u32::MAX);
        let unneeded = time_left.saturating_sub(each.saturating_mul(count));
        let share = (self.total / 32).saturating_sub(self.lent);
        unneeded.max(share).min(each).min(time_left)
    }

    /// Returns how long the process that was just taken may stop alone, before the others of its
    /// type are asked too. Returns `None` if there are no others.
    pub(super) fn time_alone(&self, server: ServerType, time_left: Duration) -> Option<Duration> {
        let others = self
            .counts
            .get(&server)
            .copied()
            .filter(|count| *count > 0)?;

        // Only the types with several processes can gain time.
        let mut types: u32 = 1;
        for (other, count) in &self.counts {
            if *other != server && *count > 1 {
                types += 1;
            }
        }

        // The order is strict while there is still time to stop type after type, with a margin.
        // Older types may be slower than all so far, so at least half of the time is kept for that.
        let reserve = self.longest.saturating_mul(2 * types).max(self.total / 2);
        let strict = time_left.saturating_sub(reserve);

        // After that, a process that is fast enough for all to finish in order still stops alone.
        // Other types get half of the time, and one more share is for those with a single process.
        let shares = types.min(2).saturating_mul(others + 1).saturating_add(1);
        Some(strict.max(time_left / shares))
    }

    /// Returns the processes that are left, the oldest first.
    pub(super) fn into_left(self) -> Vec<Root> {
        self.left
    }
}
