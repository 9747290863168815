//! Pure: a stable sort that is compiled once, because it sorts indexes instead of items.
//!
//! These functions allocate unless the items are already in order, so code that runs for each
//! message keeps std's sort. Collecting into a `BTreeMap` also compiles a sort, which
//! `sorted::inserted` avoids.

use std::cmp::Ordering;

/// Does what `slice::sort` does.
pub fn sort<T: Ord>(items: &mut [T]) {
    sort_by(items, T::cmp);
}

/// Does what `slice::sort_by_key` does.
pub fn sort_by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    sort_by(items, |one, other| key(one).cmp(&key(other)));
}

/// Does what `slice::sort_by` does.
pub fn sort_by<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    let swaps = swaps(items.len(), &|one, other| {
        compare(&items[one], &items[other])
    });
    for (one, other) in swaps {
        items.swap(one, other);
    }
}

/// Collects into one of std's sorted collections by inserting. Its `FromIterator` would compile a
/// sort and a second way to build a tree.
pub fn inserted<C: Default + Extend<T>, T>(items: impl Iterator<Item = T>) -> C {
    let mut collection = C::default();
    collection.extend(items);
    collection
}

/// The swaps that sort `len` items, given how the items at two indexes compare.
fn swaps(len: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<(usize, usize)> {
    if (1..len).all(|index| compare(index - 1, index).is_le()) {
        return Vec::new();
    }

    // For each index, where the item that belongs there is now.
    let mut sources = Vec::from_iter(0..len);
    sources.sort_by(|one, other| compare(*one, *other));

    // Follow each cycle of this permutation. An index that is done becomes its own source.
    let mut swaps = Vec::new();
    for start in 0..len {
        let mut index = start;
        while sources[index] != start {
            let source = sources[index];
            swaps.push((index, source));
            sources[index] = index;
            index = source;
        }
        sources[index] = index;
    }
    swaps
}
