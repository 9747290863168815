//! Compares the map, the set and the sort with std's.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;

use super::layout::{CHUNK_MAX, SMALL_CAPACITY};
use super::{Entry, OccupiedEntry, SortedMap, SortedSet, inserted, sort, sort_by_key};

type Range = (Bound<u8>, Bound<u8>);

#[derive(Clone, Debug)]
enum Step {
    Insert(u8, u32),
    InsertRun(u8, u8),
    Remove(u8),
    AddTo(u8, u32),
    Toggle(u8),
    PopFirst,
    PopLast,
    Retain(u32),
    Extract(Range, u32, usize),
    AddToAll,
    Read(Range, Vec<bool>),
}

fn range() -> impl Strategy<Value = Range> {
    let bound = |kind, key| match kind {
        0 => Bound::Included(key),
        1 => Bound::Excluded(key),
        _ => Bound::Unbounded,
    };
    (0..3, 0..3, 0..100_u8, 1..100_u8)
        .prop_map(move |(first, last, start, len)| (bound(first, start), bound(last, start + len)))
}

fn step() -> impl Strategy<Value = Step> {
    let key = || 0..150_u8;
    prop_oneof![
        12 => (key(), 0..100_u32).prop_map(|(key, value)| Step::Insert(key, value)),
        1 => (key(), 0..40_u8).prop_map(|(key, len)| Step::InsertRun(key, len)),
        8 => key().prop_map(Step::Remove),
        2 => (key(), 0..100_u32).prop_map(|(key, value)| Step::AddTo(key, value)),
        2 => key().prop_map(Step::Toggle),
        1 => Just(Step::PopFirst),
        1 => Just(Step::PopLast),
        1 => (1..6_u32).prop_map(Step::Retain),
        1 => (range(), 1..4_u32, 0..30_usize)
            .prop_map(|(range, divisor, count)| Step::Extract(range, divisor, count)),
        1 => Just(Step::AddToAll),
        3 => (range(), vec(any::<bool>(), 0..40)).prop_map(|(range, ends)| Step::Read(range, ends)),
    ]
}

fn apply(step: Step, map: &mut SortedMap<u8, u32>, model: &mut BTreeMap<u8, u32>) {
    match step {
        Step::Insert(key, value) => assert_eq!(map.insert(key, value), model.insert(key, value)),
        Step::InsertRun(first, len) => {
            let entries = (first..first + len).map(|key| (key, u32::from(key)));
            map.append(&mut entries.clone().collect());
            model.extend(entries);
        }
        Step::Remove(key) => {
            assert_eq!(map.get(&key), model.get(&key));
            assert_eq!(map.get_mut(&key), model.get_mut(&key));
            assert_eq!(map.contains_key(&key), model.contains_key(&key));
            assert_eq!(map.get_key_value(&key), model.get_key_value(&key));
            assert_eq!(map.remove_entry(&key), model.remove_entry(&key));
        }
        Step::AddTo(key, value) => {
            *map.entry(key).or_default() += value;
            *model.entry(key).or_default() += value;
        }
        Step::Toggle(key) => match map.entry(key) {
            Entry::Occupied(entry) => assert_eq!(Some(entry.remove()), model.remove(&key)),
            Entry::Vacant(entry) => {
                assert_eq!(*entry.insert(7), 7);
                assert_eq!(model.insert(key, 7), None);
            }
        },
        Step::PopFirst => {
            assert_eq!(
                map.first_entry().map(OccupiedEntry::remove_entry),
                model.pop_first()
            );
            assert_eq!(map.pop_first(), model.pop_first());
        }
        Step::PopLast => assert_eq!(map.pop_last(), model.pop_last()),
        Step::Retain(divisor) => {
            let mut visited = Vec::new();
            let keys = Vec::from_iter(model.keys().copied());
            map.retain(|key, value| {
                visited.push(*key);
                !value.is_multiple_of(divisor)
            });
            model.retain(|_, value| !value.is_multiple_of(divisor));
            assert_eq!(visited, keys);
        }
        Step::Extract(range, divisor, count) => {
            let is_taken = |_: &u8, value: &mut u32| value.is_multiple_of(divisor);
            let taken = Vec::from_iter(map.extract_if(range, is_taken).take(count));
            let expected = Vec::from_iter(model.extract_if(range, is_taken).take(count));
            assert_eq!(taken, expected);
        }
        Step::AddToAll => {
            for (number, value) in (0..).zip(map.values_mut()) {
                *value += number;
            }
            for (number, value) in (0..).zip(model.values_mut()) {
                *value += number;
            }
        }
        Step::Read(range, ends) => {
            let mut entries = map.range(range);
            let mut expected = model.range(range);
            for is_front in ends {
                let (least, most) = entries.size_hint();
                assert!((least..=most.unwrap()).contains(&expected.clone().count()));
                if is_front {
                    assert_eq!(entries.next(), expected.next());
                } else {
                    assert_eq!(entries.next_back(), expected.next_back());
                }
            }
        }
    }
}

fn chunk_lengths<K, V>(map: &SortedMap<K, V>) -> Vec<usize> {
    map.0.list.iter().map(Vec::len).collect()
}

/// The chunks are within their limits, and there are not many more of them than needed.
fn assert_tidy<K, V>(map: &SortedMap<K, V>) {
    let lengths = chunk_lengths(map);
    assert!(lengths == [0] || lengths.iter().all(|len| (1..=CHUNK_MAX).contains(len)));
    assert_eq!(lengths.iter().sum::<usize>(), map.len());
    for chunk in &map.0.list {
        assert!(chunk.capacity() <= SMALL_CAPACITY.max(4 * chunk.len()));
    }
    for pair in lengths.windows(2) {
        assert!(pair[0] + pair[1] > CHUNK_MAX / 2, "{lengths:?}");
    }
}

proptest! {
    #[test]
    fn a_map_behaves_like_a_b_tree(steps in vec(step(), 0..300)) {
        let mut map = SortedMap::new();
        let mut model = BTreeMap::new();
        for step in steps {
            apply(step, &mut map, &mut model);
            assert!(map.iter().eq(&model));
            assert_eq!(map.first_key_value(), model.first_key_value());
            assert_eq!(map.last_key_value(), model.last_key_value());
            assert_tidy(&map);
        }
        assert_eq!(format!("{map:?}"), format!("{model:?}"));
        assert!(map.keys().rev().eq(model.keys().rev()));
        assert!(map.clone().into_iter().rev().eq(model.clone().into_iter().rev()));
        assert!(map.into_values().eq(model.into_values()));
    }

    #[test]
    fn sets_combine_and_compare_like_b_trees(
        one in vec(0..40_u8, 0..60),
        other in vec(0..40_u8, 0..60),
        removed in 0..40_u8,
    ) {
        let mut set = SortedSet::from_iter(one.clone());
        let mut model: BTreeSet<u8> = inserted(one.into_iter());
        let other_set = SortedSet::from_iter(other.clone());
        let other_model = BTreeSet::from_iter(other);

        assert!(set.difference(&other_set).eq(model.difference(&other_model)));
        assert!(set.intersection(&other_set).eq(model.intersection(&other_model)));
        assert_eq!(set.is_subset(&other_set), model.is_subset(&other_model));
        assert_eq!(set.cmp(&other_set), model.cmp(&other_model));
        assert_eq!(set == other_set, model == other_model);
        assert_eq!(set.contains(&removed), model.contains(&removed));
        assert_eq!(set.remove(&removed), model.remove(&removed));
        assert_eq!(set.insert(removed / 2), model.insert(removed / 2));
        assert_eq!(set.take(&(removed / 3)), model.take(&(removed / 3)));
        assert_eq!(format!("{set:?}"), format!("{model:?}"));
        assert!(set.into_iter().eq(model));
    }

    #[test]
    fn the_sort_is_stable(keys in vec(0..20_u8, 0..200)) {
        let mut items = Vec::from_iter(keys.iter().enumerate());
        let mut expected = items.clone();
        sort_by_key(&mut items, |(_, key)| *key);
        expected.sort_by_key(|(_, key)| *key);
        assert_eq!(items, expected);

        sort(&mut items);
        assert!(items.into_iter().eq(keys.iter().enumerate()));
    }
}

#[test]
fn maps_with_the_same_entries_are_equal_whatever_their_chunks() {
    let ascending = SortedMap::from_iter((0..50).map(|key| (key, ())));
    let mut descending = SortedMap::from_iter((0..50).rev().map(|key| (key, ())));
    assert_ne!(chunk_lengths(&ascending), chunk_lengths(&descending));
    assert_eq!(ascending, descending);

    descending.pop_last();
    assert_ne!(ascending, descending);
    assert_ne!(descending, ascending);
}

#[test]
fn ascending_keys_fill_their_chunks() {
    let map = SortedMap::from_iter((0..3 * CHUNK_MAX).map(|key| (key, ())));
    assert_eq!(chunk_lengths(&map), [CHUNK_MAX; 3]);
}

#[test]
fn a_map_that_empties_and_refills_keeps_one_small_chunk() {
    let mut map = SortedMap::from_iter((0..50).map(|key| (key, ())));
    map.retain(|_, ()| false);
    let memory = map.0.list[0].as_ptr();
    for key in 0..3 {
        assert_tidy(&map);
        assert_eq!(map.iter().next_back(), None);
        assert_eq!(map.range(key..).next(), None);
        let mut clone = map.clone();
        clone.insert(key, ());
        map.insert(key, ());
        assert_eq!(map, clone);
        assert_tidy(&clone);
        assert_eq!(map.remove(&key), Some(()));
        assert_eq!(map.0.list[0].as_ptr(), memory);
    }
}

#[test]
fn a_borrowed_key_finds_the_key_that_came_first() {
    let first = Arc::<str>::from("tea");
    let mut map = SortedMap::from([(Arc::clone(&first), 1), (Arc::from("tea"), 2)]);
    assert!(Arc::ptr_eq(map.get_key_value("tea").unwrap().0, &first));
    assert_eq!(map.remove("tea"), Some(2));
    assert_eq!(map.remove("tea"), None);
}

#[test]
fn a_range_that_ends_before_it_starts_is_empty() {
    let set = SortedSet::from_iter(0..50);
    assert_eq!(set.range(10..10).next(), None);
    assert!(set.range(10..=10).eq(&[10]));
    let range = (Bound::Included(30), Bound::Excluded(10));
    assert_eq!(set.range(range).next(), None);
}

#[test]
fn a_map_stays_whole_if_a_value_panics_when_it_is_dropped() {
    struct Value(bool);

    impl Drop for Value {
        fn drop(&mut self) {
            assert!(!self.0, "this value panics on purpose");
        }
    }

    let mut map = SortedMap::from_iter((0..50).map(|key| (key, Value(key == 23))));
    assert!(catch_unwind(AssertUnwindSafe(|| map.retain(|_, _| false))).is_err());
    assert!(map.keys().copied().eq(24..50));
    assert_tidy(&map);
}
