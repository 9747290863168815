//! Pure: the place of one key in a map, as in `std::collections::btree_map`.

use super::chunks::Chunks;
use super::layout::Place;

#[expect(clippy::exhaustive_enums, reason = "a map has a key or it does not")]
pub enum Entry<'a, K, V> {
    Occupied(OccupiedEntry<'a, K, V>),
    Vacant(VacantEntry<'a, K, V>),
}

impl<'a, K, V> Entry<'a, K, V> {
    pub fn or_insert(self, value: V) -> &'a mut V {
        match self {
            Self::Occupied(entry) => entry.into_mut(),
            Self::Vacant(entry) => entry.insert(value),
        }
    }

    pub fn or_insert_with(self, value: impl FnOnce() -> V) -> &'a mut V {
        match self {
            Self::Occupied(entry) => entry.into_mut(),
            Self::Vacant(entry) => entry.insert(value()),
        }
    }

    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        match self {
            Self::Occupied(entry) => entry.into_mut(),
            Self::Vacant(entry) => entry.insert(V::default()),
        }
    }
}

pub struct OccupiedEntry<'a, K, V> {
    pub(super) chunks: &'a mut Chunks<K, V>,
    pub(super) place: Place,
}

impl<'a, K, V> OccupiedEntry<'a, K, V> {
    pub fn get_mut(&mut self) -> &mut V {
        &mut self.chunks.at_mut(self.place).1
    }

    pub(crate) fn into_mut(self) -> &'a mut V {
        &mut self.chunks.at_mut(self.place).1
    }

    pub fn remove(self) -> V {
        self.remove_entry().1
    }

    pub fn remove_entry(mut self) -> (K, V) {
        self.chunks.remove(&mut self.place)
    }

    pub fn key(&self) -> &K {
        &self.chunks.at(self.place).0
    }

    pub fn get(&self) -> &V {
        &self.chunks.at(self.place).1
    }
}

pub struct VacantEntry<'a, K, V> {
    pub(super) chunks: &'a mut Chunks<K, V>,
    pub(super) place: Place,
    pub(super) key: K,
}

impl<'a, K, V> VacantEntry<'a, K, V> {
    pub fn insert(self, value: V) -> &'a mut V {
        self.chunks.insert(self.place, (self.key, value))
    }
}
