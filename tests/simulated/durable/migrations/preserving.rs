//! What a stored state becomes when a type loads it that is not the one that has written it.

use std::cell::Cell;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::net::IpAddr;

use noex::gen_server::Wire;
use noex_core::codec::{Tree, decode_state, encode_state, preserve};
use noex_testkit::seeds;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};

use crate::values::random;

fn any_id() -> u64 {
    rand::random::<u64>() | 1 << 63
}

/// Loads a state as a `T`. Checks that the result is loaded as the same `T` again, and that this
/// changes nothing more. Returns the result, the `T`, and the paths that a change would drop.
fn load<T: Wire + PartialEq>(stored: &impl Wire) -> (Value, T, Vec<String>) {
    let reload = |data: &[u8]| encode_state(&decode_state::<T>(data).ok()?).ok();
    let stored = encode_state(stored).unwrap();
    let state: T = decode_state(&stored).unwrap();
    let preserved = preserve(&stored, &encode_state(&state).unwrap(), &reload);
    let data = &preserved.data;
    assert!(decode_state::<T>(data).unwrap() == state);
    assert_eq!(preserve(data, &reload(data).unwrap(), &reload).data, *data);
    (decode_state(data).unwrap(), state, preserved.dropped)
}

/// Checks that loading a state as a `T` leaves it as it is.
#[track_caller]
fn assert_kept<T: Wire + PartialEq>(stored: &Value, dropped: &[&str]) {
    let (after, _, paths) = load::<T>(stored);
    assert_eq!(after, *stored);
    assert_eq!(paths, dropped);
}

#[derive(PartialEq, Serialize, Deserialize)]
struct Renamed {
    name: Option<String>,
    #[serde(default)]
    tags: Vec<String>,
}

#[derive(PartialEq, Eq, Hash, Serialize, Deserialize)]
struct WithId {
    count: u64,
    #[serde(default = "any_id")]
    id: u64,
}

#[test]
fn contract_c81_a_renamed_field_is_kept_at_any_depth() {
    #[derive(PartialEq, Serialize, Deserialize)]
    enum Event {
        Joined(Renamed),
    }
    let old = json!({ "nick": "ann", "labels": ["a"] });
    assert_kept::<Renamed>(&old, &["labels", "nick"]);
    assert_kept::<Vec<Renamed>>(&json!([old, old]), &["[].labels", "[].nick"]);
    let in_map = json!({ "a": { "Joined": old } });
    assert_kept::<HashMap<String, Event>>(&in_map, &["a.Joined.labels", "a.Joined.nick"]);
}

#[test]
fn a_renamed_field_that_is_none_does_not_get_both_names() {
    assert_kept::<Renamed>(&json!({ "nick": null }), &[]);
    assert_kept::<Vec<Renamed>>(&json!([{ "nick": null, "tags": ["a"] }]), &[]);
}

#[test]
fn all_dropped_paths_are_returned() {
    let mut old = json!({ "nick": "ann" });
    (0..100).for_each(|it| old[format!("field_{it}")] = json!(1));
    assert_eq!(load::<Renamed>(&old).2.len(), 101);
}

#[test]
fn a_renamed_field_is_kept_in_the_buffers_of_serde() {
    #[derive(PartialEq, Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Tagged {
        User {
            #[serde(flatten)]
            user: Renamed,
        },
    }
    assert_kept::<Tagged>(&json!({ "type": "User", "nick": "ann" }), &["nick"]);
}

#[test]
fn values_that_the_type_reads_inexactly_are_kept() {
    #[derive(PartialEq, Serialize, Deserialize)]
    enum Level {
        Basic,
        #[serde(other)]
        Unknown,
    }
    assert_kept::<Vec<Level>>(&json!(["Basic", "Gold"]), &["[]"]);
    assert_kept::<(f32, f64)>(&json!([0.1, 3]), &["[]"]);
    assert_kept::<BTreeSet<i64>>(&json!([300, -2, 300]), &["[]"]);
    assert_kept::<HashSet<i64>>(&json!(Vec::from_iter(-50..50)), &[]);
}

#[test]
fn reordered_fields_and_other_names_change_nothing() {
    #[derive(PartialEq, Serialize, Deserialize)]
    struct Reordered {
        b: u8,
        #[serde(alias = "a")]
        c: u8,
    }
    assert_kept::<Reordered>(&json!({ "c": 1, "b": 2 }), &[]);
    assert_kept::<Reordered>(&json!({ "a": 0, "b": 2, "x": 1 }), &["x"]);
}

#[test]
fn a_random_default_is_stored_next_to_a_removed_field_of_the_same_length() {
    let (after, state, dropped) = load::<WithId>(&json!({ "count": 1, "no": u64::MAX }));
    assert_eq!(after, json!({ "count": 1, "no": u64::MAX, "id": state.id }));
    assert_eq!(dropped, ["no"]);
}

#[test]
fn each_element_of_a_set_keeps_its_own_default_and_its_own_unknown_field() {
    let old = Vec::from_iter((0..100).map(|it| json!({ "count": it, "old": it + 1 })));
    let (after, ..) = load::<HashSet<WithId>>(&old);
    for (count, element) in after.as_array().unwrap().iter().enumerate() {
        assert_eq!(
            json!([element["count"], element["old"]]),
            json!([count, count + 1])
        );
    }
}

#[test]
fn the_elements_of_a_large_set_are_matched_by_their_shared_fields() {
    let old = Vec::from_iter((0..1_500).map(|it| json!({ "count": it, "old": it })));
    let (after, _, dropped) = load::<HashSet<WithId>>(&old);
    let mut elements = after.as_array().unwrap().iter();
    assert!(elements.all(|it| it["count"] == it["old"]));
    assert_eq!(dropped, ["[].old"]);
}

#[test]
fn a_set_that_is_too_costly_to_match_still_gets_its_defaults() {
    #[derive(PartialEq, Eq, Hash, Serialize, Deserialize)]
    struct Nested(WithId, String);
    let old = (0..400).map(|it| json!([{ "count": it }, "x".repeat(1_000)]));
    let (after, ..) = load::<HashSet<Nested>>(&Vec::from_iter(old));
    assert!(
        after
            .as_array()
            .unwrap()
            .iter()
            .all(|it| it[0]["id"].is_u64())
    );
}

#[test]
fn a_set_of_variants_in_another_order_drops_nothing() {
    #[derive(PartialEq, Eq, Hash, Serialize, Deserialize)]
    enum Event {
        In(u8),
        Out(u8),
    }
    let events = (0..20).flat_map(|it| [json!({ "In": it }), json!({ "Out": it + 20 })]);
    assert_kept::<HashSet<Event>>(&events.collect(), &[]);
}

#[test]
fn a_state_is_exact_if_only_the_order_of_its_maps_and_sets_differs() {
    fn is_exact<T: Wire>(stored: &Value) -> bool {
        let reload = |data: &[u8]| encode_state(&decode_state::<T>(data).ok()?).ok();
        let stored = encode_state(stored).unwrap();
        preserve(&stored, &reload(&stored).unwrap(), &reload).is_exact
    }
    let sets = (0..20).map(|it| (it.to_string(), Value::from_iter(0..20)));
    assert!(is_exact::<HashMap<String, HashSet<u8>>>(&sets.collect()));
    assert!(!is_exact::<Renamed>(&json!({ "nick": null })));
    assert!(!is_exact::<Vec<f64>>(&json!([3])));
}

#[test]
fn a_merge_that_does_not_load_is_not_stored() {
    let encoded = |state: Value| encode_state(&state).unwrap();
    let stored = json!({ "a": 1 });
    let loaded = json!({ "a": 1, "b": 2 });
    let stored = encoded(stored);
    let loaded = encoded(loaded);
    // The type accepts the new field only in the trial that looks for aliases.
    let reloads = Cell::new(0);
    let reload = |data: &[u8]| {
        let is_accepted = reloads.replace(reloads.get() + 1) == 1 || *data == stored;
        is_accepted.then(|| encoded(json!({ "a": 1, "b": any_id() })))
    };
    assert_eq!(preserve(&stored, &loaded, &reload).data, stored);
}

#[test]
fn a_default_is_stored_within_a_field_that_has_another_name() {
    #[derive(PartialEq, Serialize, Deserialize)]
    struct Outer {
        #[serde(alias = "old")]
        new: WithId,
    }
    let (after, state, _) = load::<Outer>(&json!({ "old": { "count": 1, "x": 2 } }));
    assert_eq!(
        after,
        json!({ "old": { "count": 1, "x": 2, "id": state.new.id } })
    );
}

#[test]
fn a_default_that_is_only_empty_by_chance_is_stored() {
    #[derive(PartialEq, Serialize, Deserialize)]
    struct Trial {
        #[serde(default = "rand::random")]
        is_chosen: bool,
    }
    for _ in 0..30 {
        let (after, state, _) = load::<Trial>(&json!({ "old": 1 }));
        assert_eq!(after, json!({ "old": 1, "is_chosen": state.is_chosen }));
    }
}

#[test]
fn a_value_that_the_type_makes_up_from_a_stored_one_is_stored() {
    fn or_any<'de, D: Deserializer<'de>>(input: D) -> Result<u64, D::Error> {
        Ok(Value::deserialize(input)?.as_u64().unwrap_or_else(any_id))
    }
    #[derive(PartialEq, Serialize, Deserialize)]
    struct Id(#[serde(deserialize_with = "or_any")] u64);
    #[derive(PartialEq, Serialize, Deserialize)]
    struct Pair(u8, #[serde(default = "any_id")] u64);
    let stored = json!([null, "none", [1], 0.1]);
    let (after, (one, two, pair, _), _) = load::<(Id, Id, Pair, f32)>(&stored);
    assert_eq!(after, json!([one, two, pair, 0.1]));
}

#[test]
fn a_default_that_needs_the_marked_form_is_stored_with_the_unknown_fields() {
    #[derive(PartialEq, Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Peer {
        At {
            #[serde(default = "any_address")]
            address: IpAddr,
        },
    }
    fn any_address() -> IpAddr {
        rand::random::<[u8; 4]>().into()
    }
    let (after, Peer::At { address }, _) = load::<Peer>(&json!({ "type": "At", "old": 1 }));
    assert_eq!(after, json!({ "type": "At", "old": 1, "address": address }));
}

#[test]
fn a_type_that_converts_what_it_reads_does_not_read_it_twice() {
    /// Adds up the counts of names that only differ in their case.
    #[derive(PartialEq, Serialize, Deserialize)]
    #[serde(from = "HashMap<String, u64>")]
    struct Counts(HashMap<String, u64>);
    impl From<HashMap<String, u64>> for Counts {
        fn from(read: HashMap<String, u64>) -> Self {
            let add = |mut sums: HashMap<String, u64>, (name, count): (String, u64)| {
                *sums.entry(name.to_lowercase()).or_default() += count;
                sums
            };
            Self(read.into_iter().fold(HashMap::new(), add))
        }
    }
    assert_kept::<Counts>(&json!({ "Ann": 2 }), &["Ann"]);
}

#[test]
fn any_two_values_are_merged_into_a_value() {
    for seed in seeds(0..300) {
        let encoded = |seed| encode_state(&random::value(seed));
        if let (Ok(stored), Ok(loaded)) = (encoded(seed), encoded(seed + 1)) {
            let merged = preserve(&stored, &loaded, &|it| Some(it.to_vec().into())).data;
            assert!(Tree::parse(&merged).is_some(), "seed {seed}");
            let cut = stored.slice(..stored.len() - 1);
            assert_eq!(preserve(&cut, &loaded, &|_| None).data, cut, "seed {seed}");
        }
    }
}
