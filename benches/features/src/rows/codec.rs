//! Encodes and decodes lists of values, with the checks that states and messages get.

use std::collections::HashMap;
use std::fmt::Debug;
use std::hint::black_box;
use std::net::IpAddr;

use noex::Wire;
use noex_core::codec::{decode_state, encode_state};
use uuid::Uuid;

use crate::Outcome;
use crate::clock::rounds;
use crate::suite::{Baseline, Setting, Suite, check};
use crate::values::{Flattened, Item, Line, Sample, Tagged, Untagged};

pub fn add(suite: &mut Suite) {
    suite.subject("codec", Setting::Nothing);
    row::<Item>(suite, "struct");
    row::<Line>(suite, "struct with a Uuid");
    row::<Tagged<u64>>(suite, "tagged enum");
    row::<Tagged<Uuid>>(suite, "tagged enum with a Uuid");
    row::<Tagged<IpAddr>>(suite, "tagged enum with an IpAddr");
    row::<Untagged>(suite, "untagged enum");
    row::<Flattened>(suite, "flattened struct");
    row::<serde_json::Value>(suite, "JSON value");
    row::<HashMap<String, u64>>(suite, "map");
    row::<u8>(suite, "Vec<u8>");
}

fn row<T: Sample + Wire + PartialEq + Debug>(suite: &mut Suite, name: &'static str) {
    let values = (20, "values");
    let alone = &Baseline::new(format!("serializer alone: {name}").leak(), async |n| {
        // rmp-serde can't read a tagged enum with an `IpAddr`, so JSON stands in for it.
        let compact =
            |values: &Vec<T>| Ok(rmp_serde::from_slice(&rmp_serde::to_vec_named(values)?)?);
        let json = |values: &Vec<T>| Ok(serde_json::from_slice(&serde_json::to_vec(values)?)?);
        match compact(&T::samples(2)) {
            Outcome::Ok(_) => round_trips(n, compact),
            Outcome::Err(_) => round_trips(n, json),
        }
    });
    suite.row(name, values, alone, async |n| {
        round_trips::<T>(n, |values| Ok(decode_state(&encode_state(values)?)?))
    });
}

fn round_trips<T>(n: u64, copy: fn(&Vec<T>) -> Outcome<Vec<T>>) -> Outcome
where
    T: Sample + PartialEq + Debug,
{
    let values = T::samples(n);
    check(&copy(&values)?, &values)?;
    for _ in rounds(n) {
        black_box(copy(black_box(&values))?);
    }
    Ok(())
}
