//! `Table`: a table of the simulated store, which can undo its recent changes.

use std::collections::VecDeque;
use std::ops::Deref;
use std::time::Duration;

use noex_core::sorted::SortedMap;
use tokio::time::Instant;

/// The maximum age of the writes that a simulated fail-over can undo.
const LAG_MAX: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub(super) struct Table<K, V> {
    rows: SortedMap<K, V>,
    recent: VecDeque<Change<K, V>>,
}

/// When a key was changed, and its value before that.
#[derive(Clone)]
struct Change<K, V> {
    time: Instant,
    key: K,
    before: Option<V>,
}

impl<K: Ord + Clone, V> Table<K, V> {
    /// Stores or removes a row.
    pub(super) fn set(&mut self, key: K, value: Option<V>) {
        let before = self.put(key.clone(), value);
        self.recent.push_back(Change {
            time: Instant::now(),
            key,
            before,
        });
        let old = self
            .recent
            .partition_point(|change| change.time.elapsed() > LAG_MAX);
        self.recent.drain(..old);
    }

    pub(super) fn remove_all(&mut self, keys: Vec<K>) {
        for key in keys {
            self.set(key, None);
        }
    }

    /// Undoes the changes of the last `lag`.
    pub(super) fn undo(&mut self, lag: Duration) {
        while let Some(change) = self
            .recent
            .pop_back_if(|change| change.time.elapsed() < lag)
        {
            self.put(change.key, change.before);
        }
    }

    fn put(&mut self, key: K, value: Option<V>) -> Option<V> {
        match value {
            Some(value) => self.rows.insert(key, value),
            None => self.rows.remove(&key),
        }
    }
}

impl<K, V> Default for Table<K, V> {
    fn default() -> Self {
        Self {
            rows: SortedMap::new(),
            recent: VecDeque::new(),
        }
    }
}

impl<K, V> Deref for Table<K, V> {
    type Target = SortedMap<K, V>;

    fn deref(&self) -> &Self::Target {
        &self.rows
    }
}
