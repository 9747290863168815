//! Pure: `WriteQueue`, the rows that wait for the next transaction.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::backend::{Key, Row};

/// The limits of a batch: it is full when it reaches either this many rows or `BATCH_BYTES`.
const BATCH_ROWS: usize = 1_024;
const BATCH_BYTES: usize = 3 << 20;

/// Rows in the order of their arrival, at most one for each key. Each row has a writer `W`, which
/// waits for the outcome of the write.
#[derive(Debug)]
pub(super) struct WriteQueue<W> {
    rows: BTreeMap<Key, (Row, W)>,
    order: VecDeque<Key>,
}

impl<W> WriteQueue<W> {
    pub(super) const fn new() -> Self {
        Self {
            rows: BTreeMap::new(),
            order: VecDeque::new(),
        }
    }

    /// Queues a row, and returns its version. If a row with the same key is already queued, the new
    /// row replaces it, but keeps its position, version and writer.
    pub(super) fn push(&mut self, row: Row, writer: W) -> u64 {
        match self.rows.entry(row.key.clone()) {
            Entry::Vacant(entry) => {
                self.order.push_back(row.key.clone());
                entry.insert((row, writer)).0.version
            }
            Entry::Occupied(mut entry) => {
                let version = entry.get().0.version;
                entry.get_mut().0 = Row { version, ..row };
                version
            }
        }
    }

    /// Takes the oldest rows. They are sorted by key, so that transactions can't deadlock.
    pub(super) fn take_batch(&mut self) -> Vec<(Row, W)> {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while batch.len() < BATCH_ROWS
            && bytes < BATCH_BYTES
            && let Some(key) = self.order.pop_front()
        {
            let (row, writer) = self.rows.remove(&key).expect("each queued key has a row");
            bytes += row.data.as_ref().map_or(0, Bytes::len);
            batch.push((row, writer));
        }
        batch.sort_unstable_by(|(one, _), (other, _)| one.key.cmp(&other.key));
        batch
    }

    pub(super) fn is_empty(&self) -> bool {
        self.order.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(key: u8, version: u64, size: usize) -> Row {
        let key = Key {
            kind: "k".into(),
            key: [key][..].into(),
        };
        Row {
            key,
            version,
            format: 0,
            due: None,
            data: Some(vec![0; size].into()),
        }
    }

    #[test]
    fn a_newer_state_replaces_one_that_is_still_queued() {
        let mut queue = WriteQueue::new();
        assert_eq!(queue.push(row(1, 5, 1), ()), 5);
        assert_eq!(queue.push(row(1, 6, 2), ()), 5);
        assert_eq!(queue.take_batch(), [(row(1, 5, 2), ())]);
        assert_eq!(queue.push(row(1, 6, 3), ()), 6);
    }

    #[test]
    fn a_full_batch_has_the_oldest_rows_sorted_by_key() {
        let mut queue = WriteQueue::new();
        for key in [9, 7, 8, 1] {
            queue.push(row(key, 1, 1 << 20), key);
        }
        let keys: Vec<u8> = queue.take_batch().iter().map(|it| it.1).collect();
        assert_eq!(keys, [7, 8, 9]);
    }
}
