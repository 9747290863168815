//! Pure: the iterators of maps and sets.

use std::mem;

use super::chunks::Chunks;
use super::layout::{self, Place};
use super::map::SortedMap;

pub struct Iter<'a, K, V> {
    pub(super) chunks: &'a Chunks<K, V>,
    pub(super) front: Place,
    /// The place after the last entry.
    pub(super) end: Place,
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        if self.front == self.end {
            return None;
        }
        let entries = self.chunks.chunk(self.front.chunk);
        let (key, value) = &entries[self.front.index];
        self.front = self.front.next(entries.len());
        Some((key, value))
    }

    /// Exact for a whole map, so that `collect` allocates once.
    fn size_hint(&self) -> (usize, Option<usize>) {
        if self.front == Place::FIRST && self.end.chunk == self.chunks.count() {
            (self.chunks.len, Some(self.chunks.len))
        } else {
            (0, Some(self.chunks.len))
        }
    }
}

impl<K, V> DoubleEndedIterator for Iter<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        if self.front == self.end {
            return None;
        }
        self.end = layout::before(self.chunks, self.end);
        let (key, value) = self.chunks.at(self.end);
        Some((key, value))
    }
}

impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Self { ..*self }
    }
}

pub struct Keys<'a, K, V>(pub(super) Iter<'a, K, V>);

impl<'a, K, V> Iterator for Keys<'a, K, V> {
    type Item = &'a K;

    fn next(&mut self) -> Option<&'a K> {
        Some(self.0.next()?.0)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.0.size_hint()
    }
}

impl<'a, K, V> DoubleEndedIterator for Keys<'a, K, V> {
    fn next_back(&mut self) -> Option<&'a K> {
        Some(self.0.next_back()?.0)
    }
}

impl<K, V> Clone for Keys<'_, K, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

pub struct Values<'a, K, V>(pub(super) Iter<'a, K, V>);

impl<'a, K, V> Iterator for Values<'a, K, V> {
    type Item = &'a V;

    fn next(&mut self) -> Option<&'a V> {
        Some(self.0.next()?.1)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.0.size_hint()
    }
}

impl<'a, K, V> DoubleEndedIterator for Values<'a, K, V> {
    fn next_back(&mut self) -> Option<&'a V> {
        Some(self.0.next_back()?.1)
    }
}

impl<K, V> Clone for Values<'_, K, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

pub struct IterMut<'a, K, V> {
    /// The rest of the current chunk.
    pub(super) entries: &'a mut [(K, V)],
    pub(super) chunks: &'a mut [Vec<(K, V)>],
}

impl<'a, K, V> Iterator for IterMut<'a, K, V> {
    type Item = (&'a K, &'a mut V);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let [(key, value), entries @ ..] = mem::take(&mut self.entries) {
                self.entries = entries;
                return Some((key, value));
            }
            let [entries, chunks @ ..] = mem::take(&mut self.chunks) else {
                return None;
            };
            self.entries = entries;
            self.chunks = chunks;
        }
    }
}

pub struct ValuesMut<'a, K, V>(pub(super) IterMut<'a, K, V>);

impl<'a, K, V> Iterator for ValuesMut<'a, K, V> {
    type Item = &'a mut V;

    fn next(&mut self) -> Option<&'a mut V> {
        Some(self.0.next()?.1)
    }
}

pub struct IntoIter<K, V>(pub(super) SortedMap<K, V>);

impl<K, V> Iterator for IntoIter<K, V> {
    type Item = (K, V);

    fn next(&mut self) -> Option<(K, V)> {
        self.0.pop_first()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.0.len(), Some(self.0.len()))
    }
}

impl<K, V> DoubleEndedIterator for IntoIter<K, V> {
    fn next_back(&mut self) -> Option<(K, V)> {
        self.0.pop_last()
    }
}

pub struct IntoKeys<K, V>(pub(super) SortedMap<K, V>);

impl<K, V> Iterator for IntoKeys<K, V> {
    type Item = K;

    fn next(&mut self) -> Option<K> {
        Some(self.0.pop_first()?.0)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.0.len(), Some(self.0.len()))
    }
}

impl<K, V> DoubleEndedIterator for IntoKeys<K, V> {
    fn next_back(&mut self) -> Option<K> {
        Some(self.0.pop_last()?.0)
    }
}
