//! Random values against the codec, with serde_json and release 0.1.0 as the measures.
//!
//! `NOEX_TEST_SEEDS=17` repeats one value, and `NOEX_TEST_SEEDS=0..1000000` tries more.

use std::net::{Ipv4Addr, SocketAddr};
use std::panic::catch_unwind;

use noex_core::Wire;
use noex_core::codec::{
    StateHasher, check_state, decode_state, decode_value, encode_state, encode_to_store,
};
use noex_testkit::{quick_or_thorough, seeds};
use serde::{Deserialize, Serialize};

use super::model::{Id, Marker, Untagged, Value};
use super::{random, released};

/// Runs `check` on many values. It returns whether it had something to check.
fn for_values(check: fn(&Value) -> bool) {
    let seeds = seeds(0..quick_or_thorough(1_000, 10_000));
    let mut checked = 0;
    println!("seeds {seeds:?}");
    for seed in seeds.clone() {
        let Ok(is_checked) = catch_unwind(|| check(&random::value(seed))) else {
            panic!(
                "NOEX_TEST_SEEDS={seed} has failed: {:?}",
                random::value(seed)
            );
        };
        checked += usize::from(is_checked);
    }
    assert!(checked >= seeds.count() / 20, "only {checked} were checked");
}

fn json_carries(value: &Value) -> bool {
    let text = serde_json::to_string(value);
    text.is_ok_and(|text| serde_json::from_str::<Value>(&text).is_ok_and(|it| it == *value))
}

/// Checks that `value` may be refused with this error: serde can't buffer a 128-bit number.
pub(crate) fn assert_rightly_refused(value: &Value, error: &dyn std::fmt::Display) {
    let error = error.to_string();
    assert!(error.contains("at `"), "{error}");
    assert!(format!("{value:?}").contains("Wide("), "{error}");
    assert!(!json_carries(value), "{error}");
}

#[test]
fn contract_c66_a_random_value_comes_back_equal_or_is_refused() {
    for_values(|value| {
        let checked = encode_state(value).and_then(|it| check_state::<Value>(&it).map(|()| it));
        match &checked {
            Ok(bytes) => {
                assert_eq!(decode_value::<Value>(bytes).as_ref(), Ok(value));
                assert_eq!(decode_state::<Value>(bytes).as_ref(), Ok(value));
            }
            Err(error) => assert_rightly_refused(value, error),
        }
        checked.is_ok()
    });
}

#[test]
fn contract_c66_a_value_that_the_released_version_carries_keeps_its_bytes() {
    for_values(|value| {
        let carries = |old: &Vec<u8>| released::decode::<Value>(old).as_ref() == Some(value);
        let Some(old) = released::encode(value).filter(carries) else {
            return false;
        };
        assert_eq!(encode_state(value).unwrap(), old);
        true
    });
}

#[test]
fn contract_c66_the_released_version_reads_a_value_rightly_or_not_at_all() {
    for_values(|value| {
        let bytes = encode_state(value).ok();
        let read = bytes.and_then(|bytes| released::decode::<Value>(&bytes));
        read.inspect(|read| assert_eq!(read, value)).is_some()
    });
}

#[test]
fn contract_c66_a_state_that_the_released_version_could_not_load_loads() {
    for_values(|value| {
        let is_broken = |old: &Vec<u8>| released::decode::<Value>(old).as_ref() != Some(value);
        let old = released::encode(value).filter(is_broken);
        let Some(old) = old.filter(|_| json_carries(value)) else {
            return false;
        };
        // Some values had the same bytes, such as a unit struct and an empty list.
        let loaded = decode_state::<Value>(&old).unwrap();
        assert_eq!(released::encode(&loaded), Some(old), "{loaded:?}");
        true
    });
}

/// Checks that the shortcuts for a stored value change neither its bytes nor its errors.
#[track_caller]
fn assert_stored_as_without_shortcuts<T: Wire>(value: &T, hasher: &StateHasher) {
    let expected = encode_state(value).and_then(|it| check_state::<T>(&it).map(|()| it));
    for hasher in [None, Some(hasher), Some(hasher)] {
        let stored = encode_to_store(value, usize::MAX, hasher).and_then(|encoded| {
            if let Some(hasher) = hasher {
                assert_eq!(encoded.hash(hasher), hasher.hash(encoded.bytes()));
            }
            encoded.check()
        });
        assert_eq!(stored, expected);
    }
}

#[test]
fn a_random_value_is_stored_as_without_shortcuts() {
    for_values(|value| {
        assert_stored_as_without_shortcuts(value, &StateHasher::default());
        true
    });
}

#[test]
fn a_state_is_not_taken_for_the_last_one_because_its_compact_form_is_the_same() {
    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Host {
        Numbers([u8; 4]),
        Address(Ipv4Addr),
    }
    fn assert_told_apart<T: Wire>(first: T, second: T) {
        let hasher = StateHasher::default();
        // The ID gives each state a doubt.
        let states = [(Id(1), first), (Id(1), second)];
        for state in states.iter().chain(&states) {
            assert_stored_as_without_shortcuts(state, &hasher);
        }
    }
    let address = |text: &str| text.parse::<SocketAddr>().unwrap();
    assert_told_apart(None, Some(None::<u8>));
    assert_told_apart([Some(()), None], [None, Some(())]);
    assert_told_apart(address("[fe80::1]:80"), address("[fe80::1%3]:80"));
    assert_told_apart(Host::Numbers([1; 4]), Host::Address([1; 4].into()));
    assert_told_apart(Untagged::Marker(Marker), Untagged::Binary(Vec::new()));
}
