//! Pure: the sorted map. Its methods do what those of `BTreeMap` with the same names do.

use std::borrow::Borrow;
use std::ops::{Bound, Index, RangeBounds};
use std::{fmt, iter, mem};

use super::chunks::Chunks;
use super::entry::{Entry, OccupiedEntry, VacantEntry};
use super::iter::{IntoIter, IntoKeys, Iter, IterMut, Keys, Values, ValuesMut};
use super::layout::{self, Layout, Place};

/// A map that iterates in the order of its keys.
///
/// Of several equal keys, it keeps the first one and the last value, also in `from_iter`.
#[derive(Clone)]
pub struct SortedMap<K, V>(pub(super) Chunks<K, V>);

impl<K, V> SortedMap<K, V> {
    pub const fn new() -> Self {
        Self(Chunks {
            list: const { Vec::new() },
            len: 0,
        })
    }

    pub fn clear(&mut self) {
        *self = const { Self::new() };
    }

    pub fn pop_first(&mut self) -> Option<(K, V)> {
        if self.0.len == 0 {
            return None;
        }
        let mut place = Place::FIRST;
        Some(self.0.remove(&mut place))
    }

    pub fn pop_last(&mut self) -> Option<(K, V)> {
        if self.0.len == 0 {
            return None;
        }
        let mut place = layout::before(&self.0, Place::new(self.0.count(), 0));
        Some(self.0.remove(&mut place))
    }

    pub fn first_entry(&mut self) -> Option<OccupiedEntry<'_, K, V>> {
        if self.0.len == 0 {
            return None;
        }
        Some(OccupiedEntry {
            chunks: &mut self.0,
            place: Place::FIRST,
        })
    }

    pub fn retain(&mut self, mut keeps: impl FnMut(&K, &mut V) -> bool) {
        let mut place = Place::FIRST;
        while self.0.len_of(place.chunk) > 0 {
            let (key, value) = self.0.at_mut(place);
            if keeps(key, value) {
                place = place.next(self.0.len_of(place.chunk));
            } else {
                self.0.remove(&mut place);
            }
        }
    }

    pub fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        IterMut {
            entries: &mut [],
            chunks: self.0.list.as_mut_slice(),
        }
    }

    pub fn values_mut(&mut self) -> ValuesMut<'_, K, V> {
        ValuesMut(self.iter_mut())
    }

    pub const fn len(&self) -> usize {
        self.0.len
    }

    pub const fn is_empty(&self) -> bool {
        self.0.len == 0
    }

    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next()
    }

    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next_back()
    }

    pub const fn iter(&self) -> Iter<'_, K, V> {
        Iter {
            chunks: &self.0,
            front: Place::FIRST,
            end: Place::new(self.0.count(), 0),
        }
    }

    pub const fn keys(&self) -> Keys<'_, K, V> {
        Keys(self.iter())
    }

    pub const fn values(&self) -> Values<'_, K, V> {
        Values(self.iter())
    }

    pub const fn into_keys(self) -> IntoKeys<K, V> {
        IntoKeys(self)
    }

    pub fn into_values(self) -> impl DoubleEndedIterator<Item = V> {
        IntoIter(self).map(|(_, value)| value)
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        let found = self.0.search(&key);
        if found.is_equal {
            return Some(mem::replace(&mut self.0.at_mut(found.place).1, value));
        }
        self.0.insert(found.place, (key, value));
        None
    }

    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        let found = self.0.search(&key);
        let chunks = &mut self.0;
        let place = found.place;
        if found.is_equal {
            Entry::Occupied(OccupiedEntry { chunks, place })
        } else {
            Entry::Vacant(VacantEntry { chunks, place, key })
        }
    }

    pub fn append(&mut self, other: &mut Self) {
        while let Some((key, value)) = other.pop_first() {
            self.insert(key, value);
        }
    }

    /// Removes and yields the entries in `range` for which `is_taken` returns true. The entries that
    /// the iterator has not reached stay.
    pub fn extract_if(
        &mut self,
        range: impl RangeBounds<K>,
        mut is_taken: impl FnMut(&K, &mut V) -> bool,
    ) -> impl Iterator<Item = (K, V)> {
        let mut place = self.first_from(range.start_bound());
        iter::from_fn(move || {
            while self.0.len_of(place.chunk) > 0 {
                let (key, value) = self.0.at_mut(place);
                if !range.contains(key) {
                    break;
                }
                if is_taken(key, value) {
                    return Some(self.0.remove(&mut place));
                }
                place = place.next(self.0.len_of(place.chunk));
            }
            None
        })
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let mut found = self.0.search(key);
        if !found.is_equal {
            return None;
        }
        Some(self.0.remove(&mut found.place).1)
    }

    pub fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let mut found = self.0.search(key);
        if !found.is_equal {
            return None;
        }
        Some(self.0.remove(&mut found.place))
    }

    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let found = self.0.search(key);
        if !found.is_equal {
            return None;
        }
        Some(&mut self.0.at_mut(found.place).1)
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let found = self.0.search(key);
        if !found.is_equal {
            return None;
        }
        Some(&self.0.at(found.place).1)
    }

    pub fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        let found = self.0.search(key);
        if !found.is_equal {
            return None;
        }
        let (key, value) = self.0.at(found.place);
        Some((key, value))
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.0.search(key).is_equal
    }

    /// A range that ends before it starts is empty, whereas `BTreeMap` panics.
    pub fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(&self, range: R) -> Iter<'_, K, V>
    where
        K: Borrow<Q>,
    {
        let mut iter = self.iter();
        iter.front = self.first_from(range.start_bound());
        match range.end_bound() {
            Bound::Included(key) => iter.end = self.first_greater(key),
            Bound::Excluded(key) => iter.end = self.0.search(key).place,
            Bound::Unbounded => {}
        }
        iter.end = iter.end.max(iter.front);
        iter
    }

    fn first_from<Q: Ord + ?Sized>(&self, start: Bound<&Q>) -> Place
    where
        K: Borrow<Q>,
    {
        match start {
            Bound::Included(key) => self.0.search(key).place,
            Bound::Excluded(key) => self.first_greater(key),
            Bound::Unbounded => Place::FIRST,
        }
    }

    fn first_greater<Q: Ord + ?Sized>(&self, key: &Q) -> Place
    where
        K: Borrow<Q>,
    {
        let found = self.0.search(key);
        if found.is_equal {
            found.place.next(self.0.len_of(found.place.chunk))
        } else {
            found.place
        }
    }
}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        const { Self::new() }
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SortedMap<K, V> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_map().entries(self).finish()
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for SortedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        let mut others = other.iter();
        for entry in self {
            if others.next() != Some(entry) {
                return false;
            }
        }
        self.0.len == other.0.len
    }
}

impl<K: Eq, V: Eq> Eq for SortedMap<K, V> {}

impl<K: Ord + Borrow<Q>, Q: Ord + ?Sized, V> Index<&Q> for SortedMap<K, V> {
    type Output = V;

    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the map has this key")
    }
}

impl<K: Ord, V> Extend<(K, V)> for SortedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        map.extend(entries);
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for SortedMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        Self::from_iter(entries)
    }
}

impl<K, V> IntoIterator for SortedMap<K, V> {
    type Item = (K, V);
    type IntoIter = IntoIter<K, V>;

    fn into_iter(self) -> IntoIter<K, V> {
        IntoIter(self)
    }
}

impl<'a, K, V> IntoIterator for &'a SortedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Iter<'a, K, V> {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut SortedMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;

    fn into_iter(self) -> IterMut<'a, K, V> {
        self.iter_mut()
    }
}
