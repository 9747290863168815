//! Random values against the codec, with serde_json and release 0.1.0 as the measures.
//!
//! `NOEX_TEST_SEEDS=17` repeats one value, and `NOEX_TEST_SEEDS=0..1000000` tries more.

use std::panic::catch_unwind;

use noex_core::codec::{check_state, decode_state, decode_value, encode_state};
use noex_testkit::{quick_or_thorough, seeds};

use super::model::Value;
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
