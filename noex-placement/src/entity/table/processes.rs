//! Pure: `Processes`, the processes of one slot on this node, by their keys.

use std::cell::Cell;
use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::fast::RandomState;
use hashbrown::HashTable;
use noex_core::Pid;
use noex_core::id::EncodedKey;
use noex_gen_server::entity::ServerProcess;
use slab::Slab;

pub(crate) type EntityProcess = Arc<dyn ServerProcess>;

/// A handle of a process that knows its key.
pub(crate) trait Keyed {
    fn key(&self) -> &EncodedKey;
}

impl Keyed for EntityProcess {
    fn key(&self) -> &EncodedKey {
        ServerProcess::key(&**self).expect("an entity has a key")
    }
}

/// The processes of one slot. `P` is the type of a process handle.
pub(crate) struct Processes<P = EntityProcess> {
    /// The processes that have not ended. The index in the slab is the *number* of a process.
    entries: Slab<Entry<P>>,
    /// The number of the process that receives the new messages of each key. It stores only the
    /// numbers, not the keys. This saves memory, because up to half of its buckets are empty.
    current: HashTable<u32>,
    hasher: RandomState,
}

impl<P> Default for Processes<P> {
    fn default() -> Self {
        Self {
            entries: Slab::new(),
            current: HashTable::new(),
            hasher: RandomState::default(),
        }
    }
}

impl<P: Keyed> Processes<P> {
    /// Adds a process whose key has no current process. Returns the number of the new process.
    pub(crate) fn insert(&mut self, process: P) -> u32 {
        let number = self.entries.insert(Entry::new(process));
        let number = u32::try_from(number).expect("memory limits the number of processes");
        let hash_of = |number: &u32| self.hasher.hash_one(self.entries[*number as usize].key());
        self.current
            .insert_unique(hash_of(&number), number, hash_of);
        number
    }

    /// Forgets a process that has ended. Returns it, and whether it was the current process.
    pub(crate) fn remove(&mut self, number: u32) -> (P, bool) {
        let was_current = self.retire(number);
        let entry = self.entries.remove(number as usize);
        if self.entries.is_empty() {
            // An empty slot keeps no memory.
            self.entries = Slab::new();
            self.current = HashTable::new();
        }
        (entry.process, was_current)
    }

    /// Returns the current process for a key.
    #[inline]
    pub(crate) fn find(&self, key: &EncodedKey) -> Option<&P> {
        let number = self.number_of(&key.0)?;
        Some(&self.entries[number as usize].process)
    }

    /// Like [`find`](Self::find), and records that the process is used.
    #[inline]
    pub(crate) fn find_for_message(&self, key: &EncodedKey) -> Option<&P> {
        let entry = &self.entries[self.number_of(&key.0)? as usize];
        entry.tag.note_use();
        Some(&entry.process)
    }

    /// Returns the tag of the current process for a key.
    pub(crate) fn tag_of(&self, key: &EncodedKey) -> Option<&Tag> {
        Some(self.tag(self.number_of(&key.0)?))
    }

    pub(crate) fn tag(&self, number: u32) -> &Tag {
        &self.entries[number as usize].tag
    }

    /// Returns the processes from the number `first` on, with their numbers and their tags.
    pub(crate) fn starting_at(&self, first: usize) -> impl Iterator<Item = (usize, &P, &Tag)> {
        (first..self.entries.capacity()).filter_map(|number| {
            let entry = self.entries.get(number)?;
            Some((number, &entry.process, &entry.tag))
        })
    }

    /// Returns the number of processes that have not ended.
    pub(crate) fn count(&self) -> usize {
        self.entries.len()
    }

    /// Returns all processes that have not ended, each with whether it is the current one. Their
    /// order does not depend on the hasher, so that tests with the same seed are reproducible.
    fn all(&self) -> impl Iterator<Item = (&P, bool)> {
        let are_all_current = self.current.len() == self.entries.len();
        self.entries.iter().map(move |(number, entry)| {
            let is_current = || {
                self.number_of(entry.key())
                    .is_some_and(|current| current as usize == number)
            };
            (&entry.process, are_all_current || is_current())
        })
    }

    /// Stops routing new messages to a process. Returns `false` if it was not the current one.
    fn retire(&mut self, number: u32) -> bool {
        let hash = self.hasher.hash_one(self.entries[number as usize].key());
        let Ok(entry) = self.current.find_entry(hash, |current| *current == number) else {
            return false;
        };
        entry.remove();
        true
    }

    #[inline]
    fn number_of(&self, key: &[u8]) -> Option<u32> {
        let is_key = |number: &u32| self.entries[*number as usize].key() == key;
        self.current
            .find(self.hasher.hash_one(key), is_key)
            .copied()
    }
}

impl Processes {
    /// Stops routing messages to the current process of a key. Its mailbox ends with it.
    pub(crate) fn evict(&mut self, key: &EncodedKey) -> Option<Pid> {
        let number = self.number_of(&key.0)?;
        self.retire(number);
        let process = &self.entries[number as usize].process;
        process.seal();
        Some(process.pid())
    }

    /// Returns the pid of the current process of a key.
    pub(crate) fn pid(&self, key: &EncodedKey) -> Option<Pid> {
        Some(self.find(key)?.pid())
    }

    /// Calls `visit` with each process that has not ended, and whether it is the current one.
    pub(crate) fn for_each(&self, visit: &mut dyn FnMut(&EncodedKey, Pid, bool)) {
        for (process, is_current) in self.all() {
            visit(Keyed::key(process), process.pid(), is_current);
        }
    }
}

struct Entry<P> {
    tag: Tag,
    /// A copy of a short key, which a lookup compares without following a pointer.
    short_key: [u8; Tag::LEN as usize],
    process: P,
}

// Each idle entity has one. The slab keeps it in an enum like this.
const _: () = assert!(size_of::<Result<Entry<EntityProcess>, usize>>() <= 32);

impl<P: Keyed> Entry<P> {
    fn new(process: P) -> Self {
        let key = &process.key().0;
        let mut short_key = [0; Tag::LEN as usize];
        let mut tag = 0;
        if let Some(copy) = short_key.get_mut(..key.len()) {
            copy.copy_from_slice(key);
            tag = key.len() as u8;
        }
        Self {
            tag: Tag(Cell::new(tag)),
            short_key,
            process,
        }
    }

    #[inline]
    fn key(&self) -> &[u8] {
        match self.tag.0.get() & Tag::LEN {
            0 => &self.process.key().0,
            len => &self.short_key[..usize::from(len)],
        }
    }
}

/// The length of an entry's short key or 0, and how its process was used lately. They share a byte,
/// to keep idle entities small.
pub(crate) struct Tag(Cell<u8>);

impl Tag {
    /// The hand of a search passes an entity at most this often before it can stop it.
    pub(crate) const USES_MAX: u8 = 3;

    const LEN: u8 = 0x0f;
    const ONE_USE: u8 = 0x10;
    const USES: u8 = Self::USES_MAX * Self::ONE_USE;
    const WOKEN: u8 = 0x40;

    /// Forgets one use. Returns `false` if there was none.
    pub(crate) fn take_use(&self) -> bool {
        let bits = self.0.get();
        if bits & Self::USES == 0 {
            return false;
        }
        self.0.set(bits - Self::ONE_USE);
        true
    }

    /// Records that the process has got a wake-up.
    pub(crate) fn set_woken(&self) {
        self.0.set(self.0.get() | Self::WOKEN);
    }

    pub(crate) const fn is_woken(&self) -> bool {
        self.0.get() & Self::WOKEN != 0
    }

    /// A process that is used all the time costs no write.
    #[inline]
    fn note_use(&self) {
        let bits = self.0.get();
        if bits & Self::USES != Self::USES {
            self.0.set(bits + Self::ONE_USE);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Keyed for (EncodedKey, &str) {
        fn key(&self) -> &EncodedKey {
            &self.0
        }
    }

    #[test]
    fn the_end_of_a_retired_process_does_not_affect_the_next_one() {
        let mut slot = Processes::default();
        let key = EncodedKey::from(&b"key"[..]);
        let old = slot.insert((key.clone(), "old"));
        assert!(slot.retire(old));
        assert_eq!(slot.find(&key), None);
        slot.insert((key.clone(), "new"));
        assert!(
            slot.all()
                .map(|(_, is_current)| is_current)
                .eq([false, true])
        );
        assert_eq!(slot.remove(old), ((key.clone(), "old"), false));
        assert_eq!(slot.find(&key), Some(&(key.clone(), "new")));
    }

    #[test]
    fn up_to_three_uses_are_counted_beside_the_key() {
        let mut slot = Processes::default();
        let key = EncodedKey::from(&[7; 15][..]);
        slot.insert((key.clone(), ""));
        let (_, _, tag) = slot.starting_at(0).next().unwrap();
        for (messages, uses) in [(0, 0), (1, 1), (100, 3)] {
            assert!((0..messages).all(|_| slot.find_for_message(&key).is_some()));
            assert_eq!((0..).take_while(|_| tag.take_use()).count(), uses);
        }
    }

    #[test]
    fn keys_of_each_length_find_their_own_process() {
        let keys = Vec::from_iter((0..300).map(|len| EncodedKey::from(&*vec![0; len])));
        let mut slot = Processes::default();
        let numbers = Vec::from_iter(keys.iter().map(|key| slot.insert((key.clone(), ""))));
        for (key, number) in keys.iter().zip(numbers) {
            assert_eq!(slot.find(key).map(Keyed::key), Some(key));
            assert_eq!(slot.remove(number), ((key.clone(), ""), true));
            assert_eq!(slot.find(key), None);
        }
    }
}
