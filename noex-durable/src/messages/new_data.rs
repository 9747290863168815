//! Pure: `NewData`, the data that a server has given to timers without changing their times.

use bytes::Bytes;
use noex_core::sorted::SortedMap;

use crate::backend::auxiliary::{Message, MessageId};
use crate::backend::{Version, last_run_in, with_last_run};

/// The data that the rows of a page may lack, by timer and by the version that has written it.
#[derive(Debug, Default)]
pub(super) struct NewData(SortedMap<MessageId, SortedMap<Version, Bytes>>);

impl NewData {
    /// Records that `version` writes the data of `timer`, when the version `stored` is stored.
    pub(super) fn insert(&mut self, timer: &Message, version: Version, stored: Version) {
        let versions = self.0.entry(timer.id.clone()).or_default();
        versions.insert(version, timer.data.clone());
        while versions.range(..=stored).nth(1).is_some() {
            versions.pop_first();
        }
    }

    /// Forgets the data that a read returns after the version `stored` is stored.
    pub(super) fn forget_until(&mut self, stored: Version) {
        self.0.retain(|_, versions| {
            versions.retain(|version, _| *version > stored);
            !versions.is_empty()
        });
    }

    /// Returns `row` with the data that it has in `version`.
    pub(super) fn row_in(&self, version: Version, mut row: Message) -> Message {
        if let Some(versions) = self.0.get(&row.id)
            && let Some((_, data)) = versions.range(..=version).next_back()
        {
            row.data = with_last_run(data.clone(), last_run_in(&row.data));
        }
        row
    }
}
