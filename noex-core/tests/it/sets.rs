//! Which collections count as sets. The expected bytes are those of release 0.1.1, and must never
//! change.

use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap, HashSet, VecDeque};
use std::hash::RandomState;

use noex_core::codec::{canonical, digest};
use noex_core::key::Compact;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize, Serializer};

/// A set of a type that noex does not know.
#[derive(PartialEq, Eq, Deserialize)]
#[serde(transparent)]
struct OwnSet(HashSet<u16>);

impl Serialize for OwnSet {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().copied())
    }
}

/// In the canonical form, 256 comes before 129, because numbers begin with their low bits.
const NUMBERS: [u16; 3] = [129, 256, 1];

fn hex(bytes: &[u8]) -> String {
    let digits: Vec<String> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    digits.concat()
}

fn form(value: &impl Serialize) -> String {
    hex(&canonical(value).unwrap())
}

fn key<K: Serialize + DeserializeOwned + Eq>(key: &K) -> String {
    let (bytes, _copy) = Compact::of(key).unwrap().settle(key).unwrap();
    hex(&bytes.0)
}

fn is_plain(key: &impl Serialize) -> bool {
    Compact::of(key).unwrap().is_plain
}

#[test]
fn the_canonical_form_sorts_sets_and_heaps_but_not_lists() {
    let sorted = "5b2b012b80022b810129";
    assert_eq!(form(&HashSet::from(NUMBERS)), sorted);
    assert_eq!(form(&BTreeSet::from(NUMBERS)), sorted);
    assert_eq!(form(&BinaryHeap::from(NUMBERS)), sorted);

    let unsorted = "5b2b81012b80022b0129";
    assert_eq!(form(&Vec::from(NUMBERS)), unsorted);
    assert_eq!(form(&VecDeque::from(NUMBERS)), unsorted);
    assert_eq!(form(&NUMBERS.as_slice()), unsorted);
}

#[test]
fn the_canonical_form_sorts_a_slice_of_sets_but_not_a_vec_of_them() {
    let sets = vec![BTreeSet::from([2]), BTreeSet::from([1])];
    assert_eq!(form(&sets), "5b5b2b02295b2b012929");
    assert_eq!(form(&sets.as_slice()), "5b5b2b01295b2b022929");
}

#[test]
fn a_key_is_sorted_only_if_its_order_is_random() {
    let sorted = "9301cc81cd0100";
    assert_eq!(key(&HashSet::from(NUMBERS)), sorted);
    assert_eq!(key(&BTreeSet::from(NUMBERS)), sorted);
    assert_eq!(key(&OwnSet(NUMBERS.into())), sorted);

    let unsorted = "93cc81cd010001";
    assert_eq!(key(&Vec::from(NUMBERS)), unsorted);
    assert_eq!(key(&VecDeque::from(NUMBERS)), unsorted);

    let entries = [(2, true), (1, false)];
    assert_eq!(key(&HashMap::from(entries)), "8201c202c3");
    assert_eq!(key(&BTreeMap::from(entries)), "8201c202c3");
}

#[test]
fn a_key_is_plain_only_if_its_order_is_known_to_be_fixed() {
    assert!(is_plain(&Vec::from(NUMBERS)));
    assert!(is_plain(&NUMBERS.as_slice()));
    assert!(is_plain(&BTreeSet::from(NUMBERS)));
    assert!(is_plain(&BinaryHeap::from(NUMBERS)));
    assert!(!is_plain(&HashSet::from(NUMBERS)));
    assert!(!is_plain(&OwnSet(NUMBERS.into())));
}

#[test]
fn a_digest_ignores_the_order_of_sets_but_not_of_lists() {
    let state = RandomState::new();
    let set = || digest(&(0..50).collect::<HashSet<u8>>(), &state);
    assert_eq!(set(), set());

    let heap = |numbers: [u8; 3]| digest(&BinaryHeap::from(numbers), &state);
    assert_eq!(heap([3, 1, 2]), heap([3, 2, 1]));

    let tree = |numbers: [u8; 2]| digest(&BTreeSet::from(numbers), &state);
    assert_eq!(tree([1, 2]), tree([2, 1]));
    assert_ne!(tree([1, 2]), tree([1, 3]));

    assert_ne!(digest(&vec![1, 2], &state), digest(&vec![2, 1], &state));
    let slice = |first: u8, second: u8| {
        let sets: Box<[BTreeSet<u8>]> = [[first].into(), [second].into()].into();
        digest(&sets, &state)
    };
    assert_ne!(slice(1, 2), slice(2, 1));
}
