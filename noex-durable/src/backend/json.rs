//! Pure: shows stored keys and states as JSON. What JSON can't hold becomes an object with one
//! field, the name of which begins with `$`.

use noex_core::codec::{FromPart, Part, decode_value, read_untyped};
use noex_core::sorted::{SortedSet, inserted};
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};
use serde_json::{Number, Value};

/// Converts the bytes of a key or a state.
#[must_use]
pub fn json_of(bytes: &[u8]) -> Value {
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

struct Json(Value);

impl<'de> Deserialize<'de> for Json {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        read_untyped(deserializer)
    }
}

impl FromPart for Json {
    fn from_part(part: Part<'_, Self>) -> Option<Self> {
        let value = match part {
            Part::Nil => Value::Null,
            Part::Bool(flag) => flag.into(),
            Part::Signed(number) => number.into(),
            Part::Unsigned(number) => number.into(),
            // A cast would turn 0.1 into 0.10000000149011612.
            Part::F32(number) => float(number.to_string().parse().expect("it is a float")),
            Part::F64(number) => float(number),
            Part::Text(text) => text.into(),
            Part::Bytes(bytes) => tagged("$bytes", hex(bytes)),
            Part::List(elements) => elements.into_iter().map(|Self(element)| element).collect(),
            Part::Map(entries) => {
                let entries = entries
                    .into_iter()
                    .map(|(Self(key), Self(value))| (key, value));
                object(entries.collect())
            }
            Part::Some(Self(content)) => tagged("$some", content),
            Part::Extension(Self(pair)) => tagged("$ext", pair),
        };
        Some(Self(value))
    }
}

/// Returns an object, unless that would lose an entry or the type of a key, or look like a tag.
fn object(entries: Vec<(Value, Value)>) -> Value {
    let names: SortedSet<&str> = entries.iter().filter_map(|(key, _)| key.as_str()).collect();
    let is_like_tag = names.len() == 1 && names.iter().all(|name| name.starts_with('$'));
    if names.len() < entries.len() || is_like_tag {
        let pair = |(key, value)| Value::Array(vec![key, value]);
        return tagged("$map", entries.into_iter().map(pair).collect());
    }
    let field = |(key, value): (Value, Value)| Some((key.as_str()?.to_owned(), value));
    Value::Object(inserted(entries.into_iter().filter_map(field)))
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
