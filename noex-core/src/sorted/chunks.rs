//! Pure: the storage of a map, which is a sorted vector that is cut into chunks.
//!
//! A search is a binary search for the chunk, and another one within it. An insertion or a removal
//! shifts the entries of one chunk. The list of chunks only changes when one splits, merges or
//! empties.
//!
//! This code is compiled for each type of map. It therefore uses plain loops, and indexes slices
//! instead of vectors: each adapter, closure or `Index` impl would be one more function per type.
//! For the same reason, it creates vectors in `const` blocks, and only inserts with `insert_mut`.

use std::borrow::Borrow;
use std::cmp::Ordering;

use super::layout::{self, Change, Layout, Place};

/// The result of a search.
pub(super) struct Found {
    /// Where the key is, or where to insert it if the map does not have it.
    pub(super) place: Place,
    pub(super) is_equal: bool,
}

impl Found {
    #[inline]
    const fn new(chunk: usize, index: usize, is_equal: bool) -> Self {
        Self {
            place: Place::new(chunk, index),
            is_equal,
        }
    }
}

/// No chunk is empty, except that an empty map can keep one. Many maps empty and refill with each
/// message, and would otherwise allocate each time.
#[derive(Clone)]
pub(super) struct Chunks<K, V> {
    pub(super) list: Vec<Vec<(K, V)>>,
    pub(super) len: usize,
}

impl<K, V> Chunks<K, V> {
    /// Inserts an entry in front of the one at `place`, and returns its value.
    pub(super) fn insert(&mut self, place: Place, entry: (K, V)) -> &mut V {
        let place = match self.list.as_slice() {
            [_kept] if self.len == 0 => place,
            _ => layout::make_room(self, place),
        };
        self.len += 1;
        &mut self.chunk_mut(place.chunk).insert_mut(place.index, entry).1
    }

    /// Removes the entry at `place`, and sets `place` to that of the next entry.
    pub(super) fn remove(&mut self, place: &mut Place) -> (K, V) {
        let entry = self.chunk_mut(place.chunk).remove(place.index);
        self.len -= 1;
        if self.len > 0 {
            *place = layout::close_gap(self, *place);
        }
        entry
    }

    /// The number of chunks that have entries.
    pub(super) const fn count(&self) -> usize {
        if self.len == 0 {
            0
        } else {
            self.list.as_slice().len()
        }
    }

    pub(super) fn at_mut(&mut self, place: Place) -> &mut (K, V) {
        &mut self.chunk_mut(place.chunk).as_mut_slice()[place.index]
    }

    pub(super) fn at(&self, place: Place) -> &(K, V) {
        &self.chunk(place.chunk)[place.index]
    }

    pub(super) fn chunk(&self, chunk: usize) -> &[(K, V)] {
        self.list.as_slice()[chunk].as_slice()
    }

    pub(super) fn search<Q>(&self, key: &Q) -> Found
    where
        K: Borrow<Q>,
        Q: Ord + ?Sized,
    {
        // Find the chunk that `key` belongs in, by comparing it with the last key of each chunk.
        let count = self.count();
        let mut chunk = 0;
        let mut end = count;
        while chunk < end {
            let middle = usize::midpoint(chunk, end);
            let [others @ .., (last, _)] = self.chunk(middle) else {
                unreachable!("no chunk is empty")
            };
            match key.cmp(last.borrow()) {
                Ordering::Less => end = middle,
                Ordering::Equal => return Found::new(middle, others.len(), true),
                Ordering::Greater => chunk = middle + 1,
            }
        }
        if chunk == count {
            return Found::new(chunk, 0, false);
        }

        // The last key of this chunk is greater than `key`.
        let entries = self.chunk(chunk);
        let mut index = 0;
        let mut end = entries.len() - 1;
        while index < end {
            let middle = usize::midpoint(index, end);
            match key.cmp(entries[middle].0.borrow()) {
                Ordering::Less => end = middle,
                Ordering::Equal => return Found::new(chunk, middle, true),
                Ordering::Greater => index = middle + 1,
            }
        }
        Found::new(chunk, index, false)
    }

    fn chunk_mut(&mut self, chunk: usize) -> &mut Vec<(K, V)> {
        &mut self.list.as_mut_slice()[chunk]
    }
}

impl<K, V> Layout for Chunks<K, V> {
    fn len_of(&self, chunk: usize) -> usize {
        if chunk < self.list.as_slice().len() {
            self.chunk(chunk).len()
        } else {
            0
        }
    }

    fn capacity_of(&self, chunk: usize) -> usize {
        self.list.as_slice()[chunk].capacity()
    }

    fn apply(&mut self, change: Change) {
        match change {
            Change::InsertEmptyChunk(chunk) => {
                let _chunk = self.list.insert_mut(chunk, const { Vec::new() });
            }
            Change::RemoveEmptyChunk(chunk) => {
                self.list.remove(chunk);
            }
            Change::MoveEntry { from, to } => {
                let entry = self.chunk_mut(from.chunk).remove(from.index);
                let _entry = self.chunk_mut(to.chunk).insert_mut(to.index, entry);
            }
        }
    }
}
