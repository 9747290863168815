//! Pure: `Shown`, a stored value of any type as text. This is not part of the public API.

use std::fmt::{self, Debug, Write};

use noex_core::codec::{FromPart, Part, decode_value, read_untyped};
use serde::{Deserialize, Deserializer};

/// No caller shows more than this many bytes of a value, so longer texts and lists are cut at once.
const SIZE_MAX: usize = 64 << 10;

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
    debug_assert!(
        size_max <= SIZE_MAX,
        "the value was cut when it was decoded"
    );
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
        let end = part.floor_char_boundary(self.size_max - self.text.len());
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
        read_untyped(deserializer)
    }
}

impl FromPart for Shown {
    // With its separator, an element has at least three bytes.
    const ELEMENTS_MAX: usize = SIZE_MAX / 2;

    fn from_part(part: Part<'_, Self>) -> Option<Self> {
        let plain = |value: &dyn Debug| Self::Plain(format!("{value:?}"));
        Some(match part {
            Part::Nil => Self::Plain("null".into()),
            Part::Bool(flag) => plain(&flag),
            Part::Signed(number) => plain(&number),
            Part::Unsigned(number) => plain(&number),
            Part::F32(number) => plain(&f64::from(number)),
            Part::F64(number) => plain(&number),
            Part::Text(text) => plain(&&text[..text.ceil_char_boundary(SIZE_MAX)]),
            Part::Bytes(bytes) => plain(&&bytes[..bytes.len().min(SIZE_MAX)]),
            Part::List(items) => Self::List(items),
            Part::Map(pairs) => Self::Map(pairs),
            Part::Some(content) => content,
            Part::Extension(_) => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use noex_core::codec::encode_value;

    use super::*;

    #[test]
    fn contract_c94_only_the_start_of_a_long_list_is_kept_for_showing_it() {
        let encoded = encode_value(&(vec![7_u32; SIZE_MAX], "end")).unwrap();
        let shown = Shown::of(&encoded);
        assert!(shown.line(SIZE_MAX).ends_with('…'));
        let Shown::List(parts) = shown else {
            panic!("a tuple is a list");
        };
        assert!(matches!(&parts[0], Shown::List(kept) if kept.len() < SIZE_MAX));
        assert_eq!(parts[1].line(9), "\"end\"");
    }
}
