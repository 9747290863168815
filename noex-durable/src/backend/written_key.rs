//! Pure: `WrittenKey`, a key in any form that a tool prints, read without its type.
//!
//! | printed by | a struct | a UUID | a variant |
//! |---|---|---|---|
//! | `noex store` | `["acme",9]` | `{"$bytes":"67e5…"}` | `{"Id":1}` |
//! | the dashboard, `noex top` and the log | `["acme", 9]` | `0x67e5…` | `Id(1)` |
//! | the settings of jobs | `{"number":9,"shop":"acme"}` | `"67e55044-…"` | `{"Id":1}` |

use std::iter::{self, Peekable};
use std::net::IpAddr;
use std::str::Chars;

use bytes::Bytes;
use noex_core::id::EncodedKey;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The most readings of one key.
const READINGS_MAX: usize = 256;

/// The fields of a larger struct are only tried in one order.
const FIELDS_MAX: usize = 5;

/// The markers of MessagePack for up to 15 parts, and for more.
const LIST: [u8; 2] = [0x90, 0xdc];
const MAP: [u8; 2] = [0x80, 0xde];

/// A key as JSON with the tags of [`json_of`](super::json_of), and two more: `$entries` has the
/// keys and the values of a map in turn, and `$fields` the contents of a variant.
#[derive(Debug, Clone)]
pub(crate) struct WrittenKey(pub(crate) Value);

/// Which objects are also read as arrays. A stored struct is an array in the order of its fields,
/// and only its type knows that order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Arrays {
    Never,
    /// Those whose values differ in their kinds, so that only one order can fit the type.
    Certain,
    /// All, so a reading can be another key of the same type.
    Always,
}

/// The readings of a key, to compare it with others.
pub(crate) struct Forms<'a> {
    text: &'a str,
    is_guess: bool,
    /// Those with `Arrays::Never`.
    pub(crate) plain: Vec<EncodedKey>,
    all: Vec<EncodedKey>,
}

impl WrittenKey {
    /// Returns `None` for text without quotes.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match serde_json::from_str(text) {
            Ok(value) => Some(Self(value)),
            Err(_not_json) => serde_json::from_str(&json_of_debug(text)?).ok().map(Self),
        }
    }

    /// Returns the bytes that the key can have, the most literal ones first.
    pub(crate) fn readings(&self, arrays: Arrays) -> Vec<EncodedKey> {
        let mut readings = encodings(&self.0, arrays);
        // The bytes of a number of 128 bits are also those of a UUID.
        let wide = i128::deserialize(&self.0).ok();
        let wide = wide.filter(|_| arrays != Arrays::Certain);
        readings.extend(wide.iter().map(encode));
        // The tools store the key of a setting as text unless it is JSON.
        if let Some(Self(inner)) = self.0.as_str().and_then(Self::parse)
            && (inner.is_object() || inner.is_array())
        {
            readings.extend(encodings(&inner, arrays));
        }
        // A key of `per` that JSON can't hold is the list of its bytes.
        if let Some(bytes) = bytes_in(&self.0).filter(|bytes| self.0.is_array() && bytes.len() > 16)
        {
            readings.push(bytes);
        }
        readings.iter().map(|bytes| bytes[..].into()).collect()
    }
}

impl<'a> Forms<'a> {
    pub(crate) fn of(text: &'a str, arrays: Arrays) -> Self {
        let key = WrittenKey::parse(text).unwrap_or_else(|| WrittenKey(text.into()));
        Self {
            text,
            is_guess: arrays == Arrays::Always,
            plain: key.readings(Arrays::Never),
            all: key.readings(arrays),
        }
    }

    /// Two spellings of the same bytes can be two texts, and `"None"` can be one, so they only pass
    /// with `Arrays::Always`.
    pub(crate) fn is_same_key(&self, other: &Self) -> bool {
        let is_alike = !self.is_guess && self.text.get(..1) == other.text.get(..1);
        let count = if is_alike { 1 } else { usize::MAX };
        let is_none = |key: &Self| ["null", "\"None\""].contains(&key.text);
        // Objects with different names can have the same values, so one side is no array.
        let is_in = |a: &Self, b: &Self| a.plain.iter().take(count).any(|it| b.all.contains(it));
        self.text == other.text
            || is_in(self, other)
            || is_in(other, self)
            || self.is_guess && is_none(self) && is_none(other)
    }
}

/// A UUID is stored as its bytes, but is text in JSON.
pub(crate) fn with_uuid(key: Value) -> Value {
    match key["$bytes"].as_str() {
        Some(hex) if hex.len() == 32 && hex.is_ascii() => {
            let groups = [0..8, 8..12, 12..16, 16..20, 20..32];
            groups.map(|group| &hex[group]).join("-").into()
        }
        Some(_) | None => key,
    }
}

pub(crate) fn bytes_of(hex: &str) -> Option<Vec<u8>> {
    let byte = |pair: &[u8]| {
        let digit = |index: usize| char::from(*pair.get(index)?).to_digit(16);
        u8::try_from(digit(0)? * 16 + digit(1)?).ok()
    };
    hex.as_bytes().chunks(2).map(byte).collect()
}

/// Rewrites the `Debug` form of an [`EncodedKey`]. Other text results in invalid JSON.
fn json_of_debug(text: &str) -> Option<String> {
    let is_in_word = |symbol: &char| symbol.is_ascii_alphanumeric() || "_.+-".contains(*symbol);
    let mut symbols = text.chars().peekable();
    let mut json = String::new();
    loop {
        let word = String::from_iter(iter::from_fn(|| symbols.next_if(is_in_word)));
        let next = symbols.next();
        let is_name = word.starts_with(|first: char| first.is_ascii_alphabetic());
        json += &match (word.strip_prefix("0x"), next) {
            (Some(hex), _) => format!(r#"{{"$bytes":"{hex}"}}"#),
            (None, Some('(')) => format!(r#"{{"$entries":["{word}",{{"$fields":["#),
            (None, Some(':')) if is_name => format!("\"{word}\""),
            (None, _) if word == "None" => "null".into(),
            (None, _) => word,
        };
        match next {
            Some('"') => json += &Value::from(unescape(&mut symbols)?).to_string(),
            Some('{') => json += r#"{"$entries":["#,
            Some(':') => json += ",",
            Some('}') => json += "]}",
            Some('(') => {}
            Some(')') => json += "]}]}",
            Some(other) => json.push(other),
            None => return Some(json),
        }
    }
}

/// Reads text with the escapes of Rust, up to its closing quote.
fn unescape(symbols: &mut Peekable<Chars<'_>>) -> Option<String> {
    let mut text = String::new();
    loop {
        text.push(match symbols.next()? {
            '"' => return Some(text),
            '\\' => match symbols.next()? {
                '0' => '\0',
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                'u' => {
                    let hex = symbols.by_ref().skip(1).take_while(|symbol| *symbol != '}');
                    char::from_u32(u32::from_str_radix(&String::from_iter(hex), 16).ok()?)?
                }
                other => other,
            },
            other => other,
        });
    }
}

fn encodings(value: &Value, arrays: Arrays) -> Vec<Vec<u8>> {
    let each = |parts: &[Value]| Vec::from_iter(parts.iter().map(|part| encodings(part, arrays)));
    let mut all = match value {
        Value::Array(items) => joined(LIST, items.len(), &each(items)),
        Value::Object(fields) => match Vec::from_iter(fields)[..] {
            [(tag, Value::Array(parts))] if tag == "$fields" => match &parts[..] {
                [only] => encodings(only, arrays),
                _ => joined(LIST, parts.len(), &each(parts)),
            },
            [(tag, Value::Array(parts))] if tag == "$entries" => {
                joined(MAP, parts.len() / 2, &each(parts))
            }
            [(tag, Value::Array(pairs))] if tag == "$map" => {
                let parts = pairs.iter().filter_map(Value::as_array).flatten();
                joined(MAP, pairs.len(), &each(&Vec::from_iter(parts.cloned())))
            }
            [(tag, Value::String(_))] if tag == "$bytes" => Vec::new(),
            [(tag, _)] if tag.starts_with('$') => of_object(fields, Arrays::Never),
            _ => of_object(fields, arrays),
        },
        Value::Number(number) if number.is_f64() => {
            let narrow = number.as_f64().map(|number| number as f32);
            vec![encode(value), encode(&narrow)]
        }
        Value::String(text) if let Ok(ip) = text.parse::<IpAddr>() => {
            vec![encode(text), encode(&ip)]
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => vec![encode(value)],
    };
    if let Some(bytes) = bytes_in(value) {
        all.push(encode(&Bytes::copy_from_slice(&bytes)));
        if !value.is_array() {
            all.push(encode(&bytes));
        }
    }
    all
}

fn of_object(fields: &Map<String, Value>, arrays: Arrays) -> Vec<Vec<u8>> {
    let differ_in_kind = |one: &Value, other: &Value| {
        let kind = |value: &Value| (value.is_number(), value.is_boolean());
        kind(one) != kind(other) && !one.is_null() && !other.is_null()
    };
    let mut is_certain = true;
    let mut entries = Vec::new();
    for (name, value) in fields {
        let mut earlier = fields.values().take(entries.len());
        is_certain &= earlier.all(|other| other == value || differ_in_kind(other, value));
        // JSON has only text as the key of a map.
        let mut names = vec![encode(name)];
        names.extend(name.parse::<i64>().iter().map(encode));
        entries.push([names, encodings(value, arrays)]);
    }

    let mut orders = vec![Vec::new()];
    for entry in &entries {
        let mut longer = Vec::new();
        for order in &orders {
            let first = order.len() * usize::from(entries.len() > FIELDS_MAX);
            for place in (first..=order.len()).rev() {
                longer.push([&order[..place], &[entry], &order[place..]].concat());
            }
        }
        orders = longer;
    }

    let mut all = Vec::new();
    for order in orders {
        let parts = order.iter().flat_map(|entry| entry.iter().cloned());
        all.extend(joined(MAP, order.len(), &Vec::from_iter(parts)));
        if arrays == Arrays::Always || arrays == Arrays::Certain && is_certain {
            let values = order.iter().map(|[_name, value]| value.clone());
            all.extend(joined(LIST, order.len(), &Vec::from_iter(values)));
        }
        if all.len() >= READINGS_MAX {
            break;
        }
    }
    all.truncate(READINGS_MAX);
    all
}

/// Returns a list or a map for each choice among the encodings of its `parts`.
fn joined([short, long]: [u8; 2], length: usize, parts: &[Vec<Vec<u8>>]) -> Vec<Vec<u8>> {
    let mut all = match u16::try_from(length).map(u16::to_be_bytes) {
        Ok([0, length @ 0..16]) => vec![vec![short + length]],
        Ok([high, low]) => vec![vec![long, high, low]],
        Err(_too_long) => Vec::new(),
    };
    for choices in parts {
        let mut longer = Vec::new();
        all.retain(|start| start.len() < EncodedKey::SIZE_MAX);
        for start in &all {
            let room = READINGS_MAX - longer.len();
            let choices = choices.iter().take(room);
            longer.extend(choices.map(|choice| [&start[..], choice].concat()));
        }
        all = longer;
    }
    all
}

/// Reads `{"$bytes":"01ff"}`, `[1,255]`, and text that is `0x01ff` or a UUID.
fn bytes_in(value: &Value) -> Option<Vec<u8>> {
    match value {
        Value::Array(_) => serde_json::from_value(value.clone()).ok(),
        Value::String(text) if text.split('-').map(str::len).eq([8, 4, 4, 4, 12]) => {
            bytes_of(&text.replace('-', ""))
        }
        Value::String(text) => bytes_of(text.strip_prefix("0x")?),
        _ => bytes_of(value["$bytes"].as_str()?),
    }
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    rmp_serde::to_vec(value).expect("plain data can be encoded")
}
