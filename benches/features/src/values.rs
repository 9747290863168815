//! Values like those that programs send and store.

use std::collections::HashMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// A value of which there is one for each number.
pub trait Sample: Sized {
    fn sample(number: u64) -> Self;

    fn samples(count: u64) -> Vec<Self> {
        (0..count).map(Self::sample).collect()
    }
}

impl Sample for u64 {
    fn sample(number: u64) -> Self {
        number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (number % 64)
    }
}

impl Sample for u8 {
    fn sample(number: u64) -> Self {
        u64::sample(number) as Self
    }
}

impl Sample for Uuid {
    fn sample(number: u64) -> Self {
        Self::from_u128(u128::from(number + 1).wrapping_mul(u128::MAX / 0x9e37_79b9))
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Stage {
    Open,
    Shipped { carrier: String },
}

/// Has only the types of the standard library.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Item {
    pub number: u64,
    pub product: String,
    pub cents: u64,
    pub note: Option<String>,
    pub stage: Stage,
}

impl Sample for Item {
    fn sample(number: u64) -> Self {
        Self {
            number,
            product: format!("green tea, pack {number}"),
            cents: 450 + 7 * number,
            note: (number % 4 == 1).then(|| "leave it at the door".into()),
            stage: match number % 3 {
                0 => Stage::Open,
                _ => Stage::Shipped {
                    carrier: "post".into(),
                },
            },
        }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Line {
    pub id: Uuid,
    pub product: String,
    pub cents: u64,
}

impl Sample for Line {
    fn sample(number: u64) -> Self {
        let Item { product, cents, .. } = Item::sample(number);
        let id = Uuid::sample(number);
        Self { id, product, cents }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type")]
pub enum Tagged<T> {
    Opened { by: T, page: String },
    Closed { by: T, seconds: u64 },
}

impl<T: Sample> Sample for Tagged<T> {
    fn sample(number: u64) -> Self {
        let by = T::sample(number);
        match number % 2 {
            0 => Self::Opened {
                by,
                page: format!("/products/{number}"),
            },
            _ => Self::Closed {
                by,
                seconds: number,
            },
        }
    }
}

impl Sample for IpAddr {
    fn sample(number: u64) -> Self {
        Self::from([10, 0, (number >> 8) as u8, number as u8])
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Flattened {
    version: u32,
    #[serde(flatten)]
    item: Item,
}

impl Sample for Flattened {
    fn sample(number: u64) -> Self {
        let item = Item::sample(number);
        Self { version: 2, item }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Untagged {
    Number(u64),
    Item(Item),
}

impl Sample for Untagged {
    fn sample(number: u64) -> Self {
        match number % 2 {
            0 => Self::Number(number),
            _ => Self::Item(Item::sample(number)),
        }
    }
}

impl Sample for serde_json::Value {
    fn sample(number: u64) -> Self {
        serde_json::to_value(Item::sample(number)).expect("an item is JSON")
    }
}

impl Sample for HashMap<String, u64> {
    fn sample(number: u64) -> Self {
        let entry = |day| (format!("2026-03-{day:02}"), number + day);
        (1..=8).map(entry).collect()
    }
}
