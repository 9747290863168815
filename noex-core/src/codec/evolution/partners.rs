//! Pure: finds the loaded entry or element that belongs to each earlier one.
//!
//! The merge matches changed set elements by their plain fields, or else by comparing all pairs.
//! After 16 MiB of comparisons for one state, the remaining elements are matched by position. A
//! store check can then wrongly report fields as dropped, and an unknown value can be attached to
//! the wrong element or get lost.

use std::borrow::Cow;
use std::cell::Cell;
use std::collections::VecDeque;

use crate::codec::tree::{Entry, Lists, Shape, Tree};
use crate::sorted::{SortedMap, SortedSet};

/// The total size of the elements that are compared in vain for one state. After that, the rest are
/// matched by their position.
const SEARCHED_SIZE_MAX: usize = 16 << 20;

/// Maps with up to this many entries are searched without an index.
const SCANNED_MAX: usize = 32;

/// For each earlier entry or element, the index of the loaded one.
pub(in crate::codec) type Partners = Vec<Option<usize>>;

/// Matches the elements of all lists of one state, within one budget.
#[derive(Debug)]
pub(in crate::codec) struct Search {
    budget: Cell<usize>,
}

impl Search {
    pub(in crate::codec) const fn new() -> Self {
        let budget = Cell::new(SEARCHED_SIZE_MAX);
        Self { budget }
    }

    /// A set comes back in another order, so the position of an element is only the first guess.
    pub(super) fn partners_in_list<'a>(
        &self,
        earlier: &[Tree<'a>],
        loaded: &[Tree<'a>],
    ) -> Partners {
        let mut partners: Partners = vec![None; earlier.len()];
        for (index, (item, other)) in earlier.iter().zip(loaded).enumerate() {
            if fits(item, other) {
                partners[index] = Some(index);
            }
        }

        if partners.contains(&None) {
            self.match_by(earlier, loaded, &mut partners, |item| {
                item.sorted(Lists::Unordered)
            });
            let names = shared_names(earlier.iter().chain(loaded));
            self.match_by(earlier, loaded, &mut partners, |item| {
                plain_fields(item)
                    .filter(|(name, _)| names.contains(name))
                    .collect::<SortedSet<_>>()
            });
            self.match_by(earlier, loaded, &mut partners, |_| ());
        }

        let rest = without_partner(&partners, loaded.len());
        for (partner, index) in partners
            .iter_mut()
            .filter(|partner| partner.is_none())
            .zip(rest)
        {
            *partner = Some(index);
        }
        partners
    }

    /// Gives each element without a partner the first free one that has the same `key`, and fits.
    fn match_by<'a, K: Ord>(
        &self,
        earlier: &[Tree<'a>],
        loaded: &[Tree<'a>],
        partners: &mut Partners,
        key: impl Fn(&Tree<'a>) -> K,
    ) {
        let mut free: SortedMap<K, VecDeque<usize>> = SortedMap::new();
        for index in without_partner(partners, loaded.len()) {
            free.entry(key(&loaded[index]))
                .or_default()
                .push_back(index);
        }

        for (item, partner) in earlier.iter().zip(partners) {
            if partner.is_some() {
                continue;
            }
            let Some(free) = free.get_mut(&key(item)) else {
                continue;
            };

            for (position, other) in free.iter().map(|index| &loaded[*index]).enumerate() {
                if fits(item, other) {
                    *partner = free.remove(position);
                    break;
                }

                let size = item.bytes.len() + other.bytes.len();
                self.budget.set(self.budget.get().saturating_sub(size));
                if self.budget.get() == 0 {
                    break;
                }
            }
        }
    }
}

pub(super) fn partners_by_key<'a>(earlier: &[Entry<'a>], loaded: &[Entry<'a>]) -> Partners {
    let mut indexes: SortedMap<_, _> = loaded.iter().map(key_of).zip(0..).collect();
    earlier
        .iter()
        .map(|entry| indexes.remove(&key_of(entry)))
        .collect()
}

/// Returns the indexes below `len` that are not among the `partners`.
pub(super) fn without_partner(partners: &[Option<usize>], len: usize) -> Vec<usize> {
    let mut is_free = vec![true; len];
    for index in partners.iter().flatten() {
        is_free[*index] = false;
    }
    (0..len).filter(|index| is_free[*index]).collect()
}

/// Returns `true` if the two values agree in all parts that both of them have.
pub(in crate::codec) fn fits<'a>(earlier: &Tree<'a>, loaded: &Tree<'a>) -> bool {
    match (&earlier.shape, &loaded.shape) {
        _ if earlier.bytes == loaded.bytes => true,
        (Shape::Map(earlier), Shape::Map(loaded)) if loaded.len() <= SCANNED_MAX => {
            earlier.iter().all(|entry| {
                let key = key_of(entry);
                loaded
                    .iter()
                    .find(|other| key_of(other) == key)
                    .is_none_or(|other| fits(&entry.value, &other.value))
            })
        }
        (Shape::Map(earlier), Shape::Map(loaded)) => earlier
            .iter()
            .zip(partners_by_key(earlier, loaded))
            .all(|(entry, partner)| {
                partner.is_none_or(|index| fits(&entry.value, &loaded[index].value))
            }),
        (Shape::List(items), Shape::List(others)) => {
            items.iter().zip(others).all(|(one, two)| fits(one, two))
                || earlier.equals(loaded, Lists::Unordered)
        }
        _ => earlier.is_same_leaf(loaded),
    }
}

pub(super) fn key_of<'a>(entry: &Entry<'a>) -> Cow<'a, [u8]> {
    let key = &entry.key;
    match key.shape {
        Shape::Leaf(_) => key.bytes.into(),
        Shape::List(_) | Shape::Map(_) => key.sorted(Lists::Ordered).into(),
    }
}

/// Returns the names of the [plain fields](plain_fields) that all of the `items` have.
fn shared_names<'t, 'a: 't>(items: impl Iterator<Item = &'t Tree<'a>>) -> SortedSet<&'a [u8]> {
    items
        .map(|item| {
            plain_fields(item)
                .map(|(name, _)| name)
                .collect::<SortedSet<_>>()
        })
        .reduce(|all, own| all.intersection(&own).copied().collect())
        .unwrap_or_default()
}

/// Returns the encoded names and values of the fields that are neither lists nor maps.
fn plain_fields<'a>(item: &Tree<'a>) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
    let entries = match &item.shape {
        Shape::Map(entries) => &entries[..],
        Shape::Leaf(_) | Shape::List(_) => &[],
    };
    entries
        .iter()
        .filter(|entry| entry.value.leaf().is_some())
        .map(|entry| (entry.key.bytes, entry.value.bytes))
}
