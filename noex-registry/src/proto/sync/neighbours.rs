//! Pure: the neighbours to which this node forwards changes, and the versions to announce to them.

use std::time::{Duration, Instant};

use noex_core::Creation;
use noex_core::sorted::{SortedMap, SortedSet};

/// The delay between receiving all entries of another node and announcing their version to the
/// neighbours. All versions received during this delay are announced in one message.
const ANNOUNCE_DELAY: Duration = Duration::from_millis(20);

/// The nodes to which this node forwards changes. In a large cluster, they are a subset of all
/// nodes.
#[derive(Debug, Default)]
pub(crate) struct Neighbours {
    nodes: SortedSet<Creation>,
    /// The neighbour with which versions were compared last.
    last: Option<Creation>,
    /// The versions of received snapshots that have not been announced to the neighbours yet. The
    /// key is the node that owns the entries. The value is the version and the snapshot's sender.
    unannounced: SortedMap<Creation, (u64, Creation)>,
    announce_at: Option<Instant>,
}

impl Neighbours {
    /// Replaces the neighbours. Returns those that are new.
    pub(crate) fn replace(&mut self, nodes: SortedSet<Creation>) -> Vec<Creation> {
        let added = nodes.difference(&self.nodes).copied().collect();
        self.nodes = nodes;
        added
    }

    /// Returns the next neighbour in round-robin order.
    pub(crate) fn next_in_turn(&mut self) -> Option<Creation> {
        let mut later = self.nodes.iter().filter(|node| Some(**node) > self.last);
        self.last = later.next().or_else(|| self.nodes.first()).copied();
        self.last
    }

    /// Schedules an announcement that this node knows `version` of the entries of `origin`, so that
    /// neighbours that lack these entries can fetch them. `from` is the node that sent the entries.
    /// Deltas need no announcement, because they are forwarded.
    pub(crate) fn announce_later(
        &mut self,
        origin: Creation,
        version: u64,
        from: Creation,
        now: Instant,
    ) {
        self.unannounced.insert(origin, (version, from));
        self.announce_at.get_or_insert(now + ANNOUNCE_DELAY);
    }

    /// Removes and returns the versions that are due to be announced, grouped by neighbour. A
    /// version is not announced to the node from which it was received.
    pub(crate) fn take_announcements(
        &mut self,
        now: Instant,
    ) -> Vec<(Creation, Vec<(Creation, u64)>)> {
        if self.announce_at.take_if(|at| *at <= now).is_none() {
            return Vec::new();
        }
        let versions = std::mem::take(&mut self.unannounced);
        let versions_for = |to: Creation| {
            versions
                .iter()
                .filter(move |(_, (_, from))| *from != to)
                .map(|(origin, (version, _))| (*origin, *version))
                .collect()
        };
        self.nodes
            .iter()
            .map(|to| (*to, versions_for(*to)))
            .filter(|(_, versions): &(_, Vec<_>)| !versions.is_empty())
            .collect()
    }

    /// Returns when [`take_announcements`](Self::take_announcements) is due.
    pub(crate) const fn deadline(&self) -> Option<Instant> {
        self.announce_at
    }

    pub(crate) fn contains(&self, node: Creation) -> bool {
        self.nodes.contains(&node)
    }

    /// Returns the neighbours except `node`.
    pub(crate) fn except(&self, node: Option<Creation>) -> Vec<Creation> {
        self.nodes
            .iter()
            .filter(|other| Some(**other) != node)
            .copied()
            .collect()
    }
}
