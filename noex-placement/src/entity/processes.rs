//! Pure: `Running`, the processes of one slot on this node, by their keys.

use std::hash::BuildHasher;

use foldhash::fast::RandomState;
use hashbrown::HashTable;
use noex_core::id::EncodedKey;
use slab::Slab;

/// The processes of one slot. `P` is the type of a process handle.
pub(super) struct Running<P> {
    /// The processes that have not ended, with their keys. The index in the slab is the *number* of
    /// a process.
    processes: Slab<Entry<P>>,
    current: Index,
}

struct Entry<P> {
    key: EncodedKey,
    process: P,
}

impl<P> Running<P> {
    pub(super) fn new() -> Self {
        Self {
            processes: Slab::new(),
            current: Index::default(),
        }
    }

    /// Adds a process for a key that has no current process. Returns the number of the new process.
    pub(super) fn insert(&mut self, key: EncodedKey, process: P) -> u32 {
        let number = self.processes.insert(Entry { key, process });
        let number = u32::try_from(number).expect("memory limits the number of processes");
        self.current.insert(number, &self.processes);
        number
    }

    /// Stops routing new messages to the current process of a key, and returns it.
    pub(super) fn retire(&mut self, key: &EncodedKey) -> Option<&P> {
        let number = self.current.find(key, &self.processes)?;
        self.current.remove(key, number);
        Some(&self.processes[number as usize].process)
    }

    /// Forgets a process that has ended. Returns its key, and whether it was the current process.
    pub(super) fn remove(&mut self, number: u32) -> (EncodedKey, bool) {
        let key = self.processes.remove(number as usize).key;
        let was_current = self.current.remove(&key, number);
        if self.processes.is_empty() {
            // An empty slot keeps no memory.
            self.processes = Slab::new();
            self.current.numbers = HashTable::new();
        }
        (key, was_current)
    }

    /// Returns the current process for a key.
    #[inline]
    pub(super) fn find(&self, key: &EncodedKey) -> Option<&P> {
        let number = self.current.find(key, &self.processes)?;
        Some(&self.processes[number as usize].process)
    }

    /// Returns all processes that have not ended, each with whether it is the current one. Their
    /// order does not depend on the hasher, so that tests with the same seed are reproducible.
    pub(super) fn entries(&self) -> impl Iterator<Item = (&EncodedKey, &P, bool)> {
        let are_all_current = self.current.numbers.len() == self.processes.len();
        self.processes
            .iter()
            .map(move |(_, Entry { key, process })| {
                let is_current = || {
                    self.find(key)
                        .is_some_and(|current| std::ptr::eq(current, process))
                };
                (key, process, are_all_current || is_current())
            })
    }

    pub(super) fn len(&self) -> usize {
        self.processes.len()
    }
}

/// Maps each key to the number of the process that receives its new messages. It stores only the
/// numbers, not the keys. This saves memory, because up to half of its buckets are empty.
#[derive(Default)]
struct Index {
    numbers: HashTable<u32>,
    hasher: RandomState,
}

trait Keys {
    fn key(&self, number: u32) -> &EncodedKey;
}

impl<P> Keys for Slab<Entry<P>> {
    fn key(&self, number: u32) -> &EncodedKey {
        &self[number as usize].key
    }
}

impl Index {
    fn insert(&mut self, number: u32, keys: &dyn Keys) {
        let hash_of = |number: &u32| self.hasher.hash_one(keys.key(*number));
        self.numbers
            .insert_unique(hash_of(&number), number, hash_of);
    }

    /// Returns `false` if this was not the current process of the key.
    fn remove(&mut self, key: &EncodedKey, number: u32) -> bool {
        let hash = self.hasher.hash_one(key);
        let Ok(entry) = self.numbers.find_entry(hash, |current| *current == number) else {
            return false;
        };
        entry.remove();
        true
    }

    #[inline]
    fn find(&self, key: &EncodedKey, keys: &dyn Keys) -> Option<u32> {
        let is_key = |number: &u32| keys.key(*number) == key;
        self.numbers
            .find(self.hasher.hash_one(key), is_key)
            .copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_retired_process_does_not_affect_the_next_one() {
        let mut slot = Running::new();
        let key = EncodedKey::from(&b"key"[..]);
        let old = slot.insert(key.clone(), "old");
        assert_eq!(slot.retire(&key), Some(&"old"));
        assert_eq!(slot.find(&key), None);
        slot.insert(key.clone(), "new");
        assert!(
            slot.entries()
                .map(|(_, _, is_current)| is_current)
                .eq([false, true])
        );
        assert_eq!(slot.remove(old), (key.clone(), false));
        assert_eq!(slot.find(&key), Some(&"new"));
    }
}
