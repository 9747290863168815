//! The fuzz target for the decoder of messages and states. Whatever it decodes must come back.

#![no_main]

#[path = "../../tests/simulated/durable/values/model.rs"]
mod model;

use noex_core::codec::{check_state, decode_state, decode_value, encode_state};
use serde::de::IgnoredAny;

use crate::model::Value;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| check(bytes));

fn check(bytes: &[u8]) {
    let is_well_formed = decode_value::<IgnoredAny>(bytes).is_ok();
    // The repair of a state decodes it hundreds of times, so only some inputs get it.
    let decoded = if bytes.len().is_multiple_of(16) {
        decode_state::<Value>(bytes)
    } else {
        decode_value::<Value>(bytes)
    };
    let Ok(value) = decoded else {
        return;
    };
    assert!(is_well_formed);
    let encoded = encode_state(&value).and_then(|encoded| check_state::<Value>(&encoded).map(|()| encoded));
    match encoded {
        // The texts are compared, because NaN is not equal to itself.
        Ok(encoded) => {
            let again = decode_value::<Value>(&encoded).expect("it was checked");
            assert_eq!(format!("{again:?}"), format!("{value:?}"));
        }
        // A byte string can have become a list, which is one level more.
        Err(error) => assert!(error.to_string().contains("levels"), "{error}"),
    }
}
