//! Pure: shows stored keys and states as JSON. What JSON can't hold becomes an object with one
//! field, the name of which begins with `$`.

use std::collections::BTreeSet;
use std::fmt;
use std::io::{self, Write};

use noex_core::codec::decode_value;
use serde::de::{Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::ser::Formatter;
use serde_json::{Number, Serializer, Value};

use crate::text::is_harmful;

/// Converts the bytes of a key or a state.
pub(crate) fn of(bytes: &[u8]) -> Value {
    let invalid = || tagged("$invalid", hex(bytes));
    let Ok(Json(value)) = decode_value(bytes) else {
        return invalid();
    };
    // The decoder ignores bytes after a value. There are none if it fails without the last byte.
    match bytes.split_last() {
        Some((_last, rest)) if decode_value::<IgnoredAny>(rest).is_err() => value,
        Some(_) | None => invalid(),
    }
}

/// Writes one line, which has no character that controls a terminal.
pub(crate) fn write_line(out: &mut impl Write, value: &impl Serialize) -> io::Result<()> {
    value.serialize(&mut Serializer::with_formatter(&mut *out, Harmless))?;
    out.write_all(b"\n")
}

struct Json(Value);

impl<'de> Deserialize<'de> for Json {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(AnyValue).map(Self)
    }
}

struct AnyValue;

macro_rules! leaves {
    ($($method:ident($($value:ident: $type:ty)?) => $json:expr;)*) => {$(
        fn $method<E: Error>(self $(, $value: $type)?) -> Result<Value, E> {
            Ok($json)
        }
    )*};
}

impl<'de> Visitor<'de> for AnyValue {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    leaves! {
        visit_unit() => Value::Null;
        visit_bool(value: bool) => value.into();
        visit_i64(value: i64) => value.into();
        visit_u64(value: u64) => value.into();
        // A cast would turn 0.1 into 0.10000000149011612.
        visit_f32(value: f32) => float(value.to_string().parse().expect("it is a float"));
        visit_f64(value: f64) => float(value);
        visit_str(value: &str) => value.into();
        visit_bytes(value: &[u8]) => tagged("$bytes", hex(value));
    }

    fn visit_some<D: Deserializer<'de>>(self, inner: D) -> Result<Value, D::Error> {
        Ok(tagged("$some", inner.deserialize_any(self)?))
    }

    /// An extension of MessagePack is a pair of its type and its bytes.
    fn visit_newtype_struct<D: Deserializer<'de>>(self, pair: D) -> Result<Value, D::Error> {
        Ok(tagged("$ext", pair.deserialize_any(self)?))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Value, A::Error> {
        let mut elements = Vec::new();
        while let Some(Json(element)) = list.next_element()? {
            elements.push(element);
        }
        Ok(Value::Array(elements))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value, A::Error> {
        let mut entries = Vec::new();
        while let Some((Json(key), Json(value))) = map.next_entry()? {
            entries.push((key, value));
        }
        Ok(object(entries))
    }
}

/// Returns an object, unless that would lose an entry or the type of a key, or look like a tag.
fn object(entries: Vec<(Value, Value)>) -> Value {
    let names: BTreeSet<&str> = entries.iter().filter_map(|(key, _)| key.as_str()).collect();
    let is_like_tag = names.len() == 1 && names.iter().all(|name| name.starts_with('$'));
    if names.len() < entries.len() || is_like_tag {
        let pair = |(key, value)| Value::Array(vec![key, value]);
        return tagged("$map", entries.into_iter().map(pair).collect());
    }
    let field = |(key, value): (Value, Value)| Some((key.as_str()?.to_owned(), value));
    Value::Object(entries.into_iter().filter_map(field).collect())
}

fn float(value: f64) -> Value {
    match Number::from_f64(value) {
        Some(number) => Value::Number(number),
        None => tagged("$float", value.to_string().into()),
    }
}

fn hex(bytes: &[u8]) -> Value {
    let digit = |half: u8| char::from_digit(half.into(), 16);
    let halves = bytes.iter().flat_map(|byte| [byte >> 4, byte & 0xf]);
    Value::String(halves.filter_map(digit).collect())
}

fn tagged(tag: &str, value: Value) -> Value {
    Value::from_iter([(tag, value)])
}

/// Escapes more than JSON requires: all control characters, and those that reorder or break a line.
struct Harmless;

impl Formatter for Harmless {
    fn write_string_fragment<W>(&mut self, out: &mut W, mut text: &str) -> io::Result<()>
    where
        W: ?Sized + Write,
    {
        while let Some((at, found)) = text.char_indices().find(|&(_, symbol)| is_harmful(symbol)) {
            write!(out, "{}\\u{:04x}", &text[..at], u32::from(found))?;
            text = &text[at + found.len_utf8()..];
        }
        out.write_all(text.as_bytes())
    }
}
