//! One type that has all of serde's data model, and each enum representation, nested in each other.
//! The fuzz target `values` uses it too.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use noex_core::codec::Bytes;
use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[expect(clippy::option_option, reason = "it must come back too")]
pub(crate) enum Value {
    #[default]
    Nothing,
    Unit(()),
    Marker(Marker),
    Bool(bool),
    Small(u8, i8),
    Unsigned(u64),
    Signed(i64),
    Wide(u128, i128),
    Floats(f32, f64),
    Char(char),
    Text(String),
    List(Vec<u8>),
    Array([u8; 4]),
    Raw(Bytes),
    Ip(IpAddr),
    Ipv4(Ipv4Addr),
    Socket(SocketAddr),
    Id(Id),
    Json(serde_json::Value),
    Twice(Option<Option<u8>>),
    MaybeUnit(Option<()>, Option<Marker>),
    Maybe(Option<Box<Self>>),
    Newtype(Box<Newtype>),
    Pair(Box<Pair>),
    Struct {
        first: Box<Self>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        rest: Vec<Self>,
    },
    Map(BTreeMap<String, Self>),
    OddKeys(BTreeMap<(i8, Option<bool>), Self>),
    Internal(Box<Internal>),
    Adjacent(Box<Adjacent>),
    Untagged(Vec<Untagged>),
    Flat(Box<Flat>),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Marker;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Newtype(pub(crate) Value);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Pair(pub(crate) Value, pub(crate) Value);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Named {
    pub(crate) named: Value,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type")]
pub(crate) enum Internal {
    Empty,
    Marked(Marker),
    Wrapped(Named),
    Made { value: Value },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", content = "content")]
pub(crate) enum Adjacent {
    Empty,
    One(Value),
    Two(Value, Vec<u8>),
    Made { value: Value },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Untagged {
    Byte(u8),
    Text(String),
    Binary(Vec<u8>),
    Marker(Marker),
    Nested { nested: Value },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Flat {
    pub(crate) own: Value,
    #[serde(flatten)]
    pub(crate) named: Named,
    #[serde(flatten)]
    pub(crate) choice: Choice,
    #[serde(flatten)]
    pub(crate) others: BTreeMap<String, Value>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum Choice {
    One(Value),
    Two(Value, Vec<u8>),
    Made { value: Value },
}

/// Like a UUID: text for people, otherwise 16 bytes. It accepts both, but no list.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Id(pub(crate) u128);

impl Serialize for Id {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(&self.0)
        } else {
            serializer.serialize_bytes(&self.0.to_be_bytes())
        }
    }
}

impl<'de> Deserialize<'de> for Id {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            deserializer.deserialize_str(IdVisitor)
        } else {
            deserializer.deserialize_bytes(IdVisitor)
        }
    }
}

struct IdVisitor;

impl Visitor<'_> for IdVisitor {
    type Value = Id;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an id")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Id, E> {
        text.parse().map(Id).map_err(E::custom)
    }

    fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Id, E> {
        let bytes = bytes.try_into().map_err(E::custom)?;
        Ok(Id(u128::from_be_bytes(bytes)))
    }
}
