//! Pure: how a starting node finds out that it knows all names and groups of the cluster that it
//! joins.
//!
//! It is enough to know everything that one running node knows. If no node is running yet, because
//! the whole cluster is starting, the node needs the answers of all its neighbours, and the entries
//! of all nodes that they know.

use std::collections::BTreeMap;

use noex_core::Creation;

use super::event::Output;
use super::machine::Machine;
use super::message::Versions;

/// What the neighbours of a starting node have answered.
#[derive(Debug, Default)]
pub(crate) struct InitialSync {
    /// Whether this node has found the cluster.
    pub(super) is_connected: bool,
    /// Whether this node was already running, and fetches what it missed during a pause.
    was_paused: bool,
    answers: BTreeMap<Creation, Answer>,
}

/// The reply of a neighbour: what it knew at that time.
#[derive(Debug)]
struct Answer {
    is_running: bool,
    /// This node still has to fetch the entries of these nodes. Each node comes with the version
    /// that the neighbour knows, or 0 if the neighbour does not know its entries either.
    missing: Vec<(Creation, u64)>,
}

impl Machine {
    /// Begins the initial synchronisation. Until it ends, this node tells other nodes that it is
    /// starting.
    pub(super) fn begin_initial_sync(&mut self) {
        self.local.announce();
        self.initial_sync = Some(InitialSync::default());
    }

    /// Fetches what this node missed during a pause, before it claims any items.
    pub(super) fn sync_after_pause(&mut self) {
        if self.initial_sync.is_some() || self.origins.versions().next().is_none() {
            return;
        }
        self.initial_sync = Some(InitialSync {
            is_connected: true,
            was_paused: true,
            ..InitialSync::default()
        });
        for neighbour in self.neighbours.except(None) {
            self.send_summary(neighbour);
        }
    }

    /// Discards all answers from before a long pause, including those that are still on their way.
    pub(super) fn discard_answers(&mut self) {
        self.pauses += 1;
        if let Some(sync) = &mut self.initial_sync {
            sync.answers.clear();
        }
    }

    pub(super) fn is_syncing_after_pause(&self) -> bool {
        let sync = self.initial_sync.as_ref();
        sync.is_some_and(|sync| sync.was_paused)
    }

    /// Records the versions that another node knows, if an initial synchronisation is in progress.
    pub(super) fn record_answer(&mut self, from: Creation, versions: &Versions) {
        if let Some(sync) = &mut self.initial_sync
            && versions.pauses.is_none_or(|it| it == self.pauses)
        {
            let answer = Answer {
                is_running: versions.is_running,
                missing: versions.versions.clone(),
            };
            sync.answers.insert(from, answer);
        }
    }

    /// Ends the initial synchronisation if this node has found its cluster, and knows all entries
    /// that one running neighbour knows. If all neighbours are starting too, it must know all
    /// entries that any of them knows.
    pub(super) fn check_initial_sync(&mut self) {
        let Some(sync) = &mut self.initial_sync else {
            return;
        };
        let (me, origins) = (self.me, &self.origins);
        let is_missing = |(origin, version): &(Creation, u64)| {
            *origin != me && origins.version(*origin).unwrap_or(0) < (*version).max(1)
        };
        for answer in sync.answers.values_mut() {
            answer.missing.retain(is_missing);
        }
        let neighbours = self.neighbours.except(None);
        let knows_all_starting = || {
            let all_known = origins.versions().all(|(_, version)| version > 0);
            all_known && !neighbours.is_empty() && sync.have_all_answered(&neighbours)
        };
        // After a pause, all other nodes may be down, so that no node can answer.
        let is_alone = sync.was_paused && origins.versions().next().is_none();
        let is_complete = is_alone || sync.has_running_source() || knows_all_starting();
        if sync.is_connected && is_complete {
            self.initial_sync = None;
            self.outputs.push_back(Output::Synced);
        }
    }
}

impl InitialSync {
    /// Returns `true` if this node knows everything that one of its running neighbours knows.
    fn has_running_source(&self) -> bool {
        let mut running = self.answers.values().filter(|answer| answer.is_running);
        running.any(|answer| answer.missing.iter().all(|(_, version)| *version == 0))
    }

    /// Returns `true` if all these nodes have answered, and this node knows all entries that any of
    /// them knows.
    fn have_all_answered(&self, nodes: &[Creation]) -> bool {
        nodes.iter().all(|node| {
            let answer = self.answers.get(node);
            answer.is_some_and(|answer| answer.missing.is_empty())
        })
    }
}
