//! Pure: how a starting node finds out that it knows all names and groups of the cluster that it
//! joins.
//!
//! The node is synchronised once it knows everything that one running node knows. If no node is
//! running yet, because the whole cluster is starting, the node needs a reply from each of its
//! neighbours, and the entries of every node that these neighbours know.

use noex_core::Creation;

use super::message::Versions;
use super::sync_progress::SyncProgress;
use crate::proto::event::Output;
use crate::proto::machine::Machine;

impl Machine {
    /// Begins the initial synchronisation. Until it ends, this node tells other nodes that it is
    /// starting.
    pub(in crate::proto) fn begin_initial_sync(&mut self) {
        self.local.announce();
        self.initial_sync = Some(SyncProgress::default());
    }

    /// Starts to fetch the changes that this node missed during a pause. The node claims no free
    /// items until this is complete.
    pub(in crate::proto) fn sync_after_pause(&mut self) {
        if self.initial_sync.is_some() || self.origins.versions().next().is_none() {
            return;
        }
        self.initial_sync = Some(SyncProgress::after_pause());
        for neighbour in self.neighbours.except(None) {
            self.send_summary(neighbour);
        }
    }

    /// Discards the replies to version comparisons that began before a long pause, including
    /// replies that have not arrived yet.
    pub(in crate::proto) fn discard_answers(&mut self) {
        self.pauses += 1;
        if let Some(sync) = &mut self.initial_sync {
            sync.discard_answers();
        }
    }

    pub(in crate::proto) fn is_syncing_after_pause(&self) -> bool {
        self.initial_sync
            .as_ref()
            .is_some_and(SyncProgress::was_paused)
    }

    /// Records the versions that another node knows, if an initial synchronisation is in progress.
    pub(super) fn record_answer(&mut self, from: Creation, versions: &Versions) {
        if let Some(sync) = &mut self.initial_sync
            && versions.pauses.is_none_or(|pauses| pauses == self.pauses)
        {
            sync.record_answer(from, versions);
        }
    }

    /// Ends the initial synchronisation if this node has found its cluster, and knows all entries
    /// that one running neighbour knows. If all neighbours are starting too, it must know all
    /// entries that any of them knows.
    pub(in crate::proto) fn check_initial_sync(&mut self) {
        let Some(sync) = &mut self.initial_sync else {
            return;
        };
        if sync.check(self.me, &self.origins, &self.neighbours.except(None)) {
            self.initial_sync = None;
            self.outputs.push_back(Output::Synced);
        }
    }
}
