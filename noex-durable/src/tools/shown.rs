//! Pure: `Shown`, a stored value of any type as text. This is not part of the public API.

use std::fmt::{self, Debug, Write};

use noex_core::codec::decode_value;
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// A decoded value of any type, for display. `serde_json::Value` can't be used, because it supports
/// neither byte strings nor maps with non-string keys.
#[expect(clippy::exhaustive_enums, reason = "only noex-observe uses it")]
pub enum Shown {
    /// A value that contains no others. Text is quoted and escaped.
    Plain(String),
    /// The elements of a list.
    List(Vec<Self>),
    /// The entries of a map.
    Map(Vec<(Self, Self)>),
}

impl Shown {
    /// Returns the encoded value, or the bytes themselves if they are not one.
    #[must_use]
    pub fn of(bytes: &[u8]) -> Self {
        decode_value(bytes).unwrap_or_else(|_invalid| Self::Plain(format!("{bytes:?}")))
    }

    /// Returns the value on one line, which is cut after `size_max` bytes.
    #[must_use]
    pub fn line(&self, size_max: usize) -> String {
        limited(format_args!("{self:?}"), size_max)
    }

    /// Like [`line`](Self::line), with a line for each part.
    #[must_use]
    pub fn lines(&self, size_max: usize) -> String {
        limited(format_args!("{self:#?}"), size_max)
    }
}

fn limited(value: fmt::Arguments<'_>, size_max: usize) -> String {
    let text = String::new();
    let mut out = Limited { text, size_max };
    if out.write_fmt(value).is_err() {
        out.text.push('…');
    }
    out.text
}

/// Fails when it is full, which ends the formatting.
struct Limited {
    text: String,
    size_max: usize,
}

impl Write for Limited {
    fn write_str(&mut self, part: &str) -> fmt::Result {
        let mut end = part.len().min(self.size_max - self.text.len());
        while !part.is_char_boundary(end) {
            end -= 1;
        }
        self.text.push_str(&part[..end]);
        if end == part.len() {
            Ok(())
        } else {
            Err(fmt::Error)
        }
    }
}

impl Debug for Shown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Plain(text) => f.write_str(text),
            Self::List(items) => items.fmt(f),
            Self::Map(pairs) => f
                .debug_map()
                .entries(pairs.iter().map(|(key, value)| (key, value)))
                .finish(),
        }
    }
}

impl<'de> Deserialize<'de> for Shown {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ShownVisitor)
    }
}

struct ShownVisitor;

macro_rules! visit_plain {
    ($($method:ident($plain:ty)),*) => {$(
        fn $method<E: Error>(self, value: $plain) -> Result<Shown, E> {
            Ok(Shown::Plain(format!("{value:?}")))
        }
    )*};
}

impl<'de> Visitor<'de> for ShownVisitor {
    type Value = Shown;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    visit_plain! { visit_bool(bool), visit_i64(i64), visit_u64(u64), visit_f64(f64) }
    visit_plain! { visit_str(&str), visit_bytes(&[u8]) }

    fn visit_unit<E: Error>(self) -> Result<Shown, E> {
        Ok(Shown::Plain("null".into()))
    }

    fn visit_some<D: Deserializer<'de>>(self, content: D) -> Result<Shown, D::Error> {
        Shown::deserialize(content)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Shown, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = list.next_element()? {
            items.push(item);
        }
        Ok(Shown::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Shown, A::Error> {
        let mut pairs = Vec::new();
        while let Some(pair) = map.next_entry()? {
            pairs.push(pair);
        }
        Ok(Shown::Map(pairs))
    }
}
