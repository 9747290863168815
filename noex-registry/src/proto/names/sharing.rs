//! Pure: how a node corrects the stamps of the claims that it has made before it knew the time of
//! its cluster.
//!
//! A stamp must not change once another node knows it: two nodes could compare different stamps,
//! and both give up. So a node keeps its claims to itself until the first cast from another
//! registry has arrived, which carries the time.

use std::time::Duration;

use crate::proto::entries::entry::Entry;
use crate::proto::event::Now;
use crate::proto::machine::Machine;

/// Whether other nodes may know the claims of this node.
///
/// ```text
/// NoClaims ── first claim ──▶ Withheld ── first cast ──▶ Shared
///     └─────────────────── first cast ─────────────────────┘
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sharing {
    NoClaims,
    /// No entries of this node are sent, and the stamps of its claims move with its time.
    Withheld,
    Shared,
}

impl Machine {
    /// Handles a jump of the [time](super::cluster_time::ClusterTime). Withheld claims keep their
    /// age, and the neighbours get the new time with a summary.
    pub(in crate::proto) fn time_jumped(&mut self, by: Duration, now: Now) {
        if self.sharing == Sharing::Withheld {
            self.move_stamps(by);
        }
        for neighbour in self.neighbours.except(None) {
            self.send_summary(neighbour);
        }
        self.finish_input(now);
    }

    pub(in crate::proto) fn withhold_if_first(&mut self, entry: &Entry) {
        if self.sharing == Sharing::NoClaims && matches!(entry, Entry::Claim { .. }) {
            self.sharing = Sharing::Withheld;
        }
    }

    /// Sends what was withheld. Called for each cast from another registry.
    pub(in crate::proto) fn share(&mut self) {
        if std::mem::replace(&mut self.sharing, Sharing::Shared) == Sharing::Withheld {
            for neighbour in self.neighbours.except(None) {
                self.send_state(neighbour, self.me, None);
            }
        }
    }

    fn move_stamps(&mut self, by: Duration) {
        let entries: Vec<Entry> = self.table.entries_of(self.me, None).collect();
        for entry in entries {
            // A tentative claim is recognised by its history when it is granted.
            if let Entry::Claim { name, claim } = entry
                && !claim.is_tentative()
            {
                let claim = claim.later_by(by);
                self.clock.update(claim.history.since());
                self.table.insert(&Entry::Claim { name, claim });
            }
        }
        for name in self.table.contested_names() {
            self.publish_name(&name);
        }
    }
}
