//! Pure: `SyncProgress`, which decides when an initial synchronisation is complete.

use noex_core::Creation;
use noex_core::sorted::SortedMap;

use super::message::Versions;
use super::origins::Origins;

/// The progress of an initial synchronisation: the versions that the neighbours have reported so
/// far.
#[derive(Debug, Default)]
pub(crate) struct SyncProgress {
    /// Whether this node has found the cluster.
    pub(in crate::proto) is_connected: bool,
    /// Whether this synchronisation follows a pause instead of the start of the node.
    was_paused: bool,
    answers: SortedMap<Creation, Answer>,
}

/// A neighbour's reply to a comparison of versions.
#[derive(Debug)]
struct Answer {
    is_running: bool,
    /// The nodes for which this node still has to fetch entries, each with the version that the
    /// neighbour knows. The version is 0 if the neighbour does not know the entries either.
    missing: Vec<(Creation, u64)>,
}

impl SyncProgress {
    pub(super) fn after_pause() -> Self {
        Self {
            is_connected: true,
            was_paused: true,
            ..Self::default()
        }
    }

    pub(in crate::proto) fn discard_answers(&mut self) {
        self.answers.clear();
    }

    pub(super) fn record_answer(&mut self, from: Creation, versions: &Versions) {
        let answer = Answer {
            is_running: versions.is_running,
            missing: versions.versions.clone(),
        };
        self.answers.insert(from, answer);
    }

    /// Compares the neighbours' replies with the versions that this node knows now. Returns `true`
    /// if the synchronisation is complete.
    pub(super) fn check(
        &mut self,
        me: Creation,
        origins: &Origins,
        neighbours: &[Creation],
    ) -> bool {
        let is_missing = |(origin, version): &(Creation, u64)| {
            *origin != me && origins.version(*origin).unwrap_or(0) < (*version).max(1)
        };
        for answer in self.answers.values_mut() {
            answer.missing.retain(is_missing);
        }
        let knows_all_starting = || {
            let all_known = origins.versions().all(|(_, version)| version > 0);
            all_known && !neighbours.is_empty() && self.have_all_answered(neighbours)
        };
        // After a pause, all other nodes may be down. In that case, no reply will ever arrive.
        let is_alone = self.was_paused && origins.versions().next().is_none();
        let is_complete = is_alone || self.has_running_source() || knows_all_starting();
        self.is_connected && is_complete
    }

    pub(super) const fn was_paused(&self) -> bool {
        self.was_paused
    }

    /// Returns `true` if this node knows everything that one of its running neighbours knows.
    fn has_running_source(&self) -> bool {
        self.answers
            .values()
            .filter(|answer| answer.is_running)
            .any(|answer| answer.missing.iter().all(|(_, version)| *version == 0))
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
