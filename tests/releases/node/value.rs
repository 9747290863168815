//! `Value`: ordinary data of many kinds, as a part of messages, replies and states.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use noex::prelude::*;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Value {
    text: String,
    numbers: (u8, i64, u64, u128, f32, f64),
    flags: [bool; 2],
    letter: char,
    options: Vec<Option<u32>>,
    bytes: (Vec<u8>, Vec<u8>, [u8; 3], noex::Bytes),
    map: BTreeMap<(u8, String), Vec<i16>>,
    shapes: Vec<Shape>,
    tagged: Vec<Tagged>,
    untagged: Vec<Untagged>,
    host: IpAddr,
    time: Duration,
    outer: Outer,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Shape {
    Point,
    Circle(u32),
    Line(i32, i32),
    Square { side: u32 },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Tagged {
    Empty,
    Named { name: String },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged {
    Number(u64),
    Text(String),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Outer {
    #[serde(flatten)]
    inner: Inner,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Inner {
    note: String,
}

impl Value {
    /// Returns a value that differs for each `text`.
    pub(crate) fn new(text: &str) -> Self {
        let bytes = noex::Bytes::from(vec![0xff, 0]);
        Self {
            text: text.into(),
            numbers: (200, -300, u64::MAX, u128::MAX - 1, 0.5, -1e300),
            flags: [true, false],
            letter: 'ř',
            options: vec![None, Some(0)],
            bytes: (vec![0, 0xc1, 0xff], Vec::new(), [1, 2, 3], bytes),
            map: [((1, "a".into()), vec![-1, 1])].into(),
            shapes: vec![
                Shape::Point,
                Shape::Circle(1),
                Shape::Line(-1, 2),
                Shape::Square { side: 3 },
            ],
            tagged: vec![Tagged::Empty, Tagged::Named { name: "n".into() }],
            untagged: vec![Untagged::Number(7), Untagged::Text("7".into())],
            host: Ipv4Addr::LOCALHOST.into(),
            time: Duration::from_millis(1_500),
            outer: Outer {
                inner: Inner { note: "a".into() },
            },
        }
    }
}
