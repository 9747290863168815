//! Pure: `Error`, why a value can't be encoded or decoded.

use std::fmt::{self, Display};

use serde::de::{self, Expected, Unexpected};
use serde::ser;

use super::display::path::{self, Keys};
use super::display::redaction::{kind_of, looks_like_field, redact};
use super::msgpack::limits::{DEPTH_MAX, WRAPPERS_MAX};
use super::msgpack::token::{Position, Reader, Token};

/// The maximum size of a cause that is shown.
const CAUSE_SIZE_MAX: usize = 500;

/// Ends the error for a missing field. A decoder can't tell a new field from a renamed one, whose value
/// a default would replace.
pub const MISSING_FIELD_ADVICE: &str = "; if it was renamed, keep its old name with \
    #[serde(rename)]; if it is new, give it #[serde(default)]";

/// Without details, this is the request to stop early, which needs no allocation.
#[derive(Debug, Clone)]
pub(super) struct Error(Option<Box<Details>>);

#[derive(Debug, Clone, Default)]
struct Details {
    cause: String,
    /// The start of the innermost value that has failed.
    position: Option<Position>,
    culprit: Option<Culprit>,
    clue: Option<Clue>,
    /// Whether a type has written the cause, which can therefore quote the value.
    may_quote: bool,
    /// The starts of the maps that contain the failed value and have data as their keys.
    maps: Vec<Position>,
}

/// What an error reveals about the type that was decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Clue {
    /// The bytes have ended where the type has asked for this.
    Request(Request),
    MissingField(&'static str),
    DuplicateField(&'static str),
}

/// The kind of value that a type asks the decoder for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Request {
    Bool,
    Integer,
    WideInteger,
    Float,
    Text,
    Bytes,
    List,
    Map,
    Tuple(usize),
    Struct(&'static [&'static str]),
    Enum(&'static [&'static str]),
    Other,
}

/// The value that a type has rejected. It finds the field within a buffer of serde, for which the
/// position is only that of the whole buffer.
#[derive(Debug, Clone)]
enum Culprit {
    Integer(i128),
    Text(String),
    Wide,
}

impl Error {
    pub(super) const STOP: Self = Self(None);

    #[cold]
    pub(super) fn new(cause: impl Display) -> Self {
        Self::of_text(cause.to_string())
    }

    /// An error whose text comes from the `Deserialize` of a type.
    #[cold]
    pub(super) fn foreign(cause: impl Display) -> Self {
        let mut error = Self::new(cause);
        if let Some(details) = &mut error.0 {
            details.may_quote = true;
        }
        error
    }

    #[cold]
    pub(super) fn truncated() -> Self {
        Self::new("the bytes end in the middle of a value")
    }

    #[cold]
    pub(super) fn too_deep() -> Self {
        Self::new(format_args!(
            "nested more deeply than the limit of {DEPTH_MAX} levels"
        ))
    }

    #[cold]
    pub(super) fn too_many_wrappers() -> Self {
        Self::new(format_args!(
            "nested more deeply than the limit of {WRAPPERS_MAX} options and newtypes"
        ))
    }

    /// Sets the position, unless a value further inside has set it.
    #[cold]
    pub(super) fn at(mut self, position: Position) -> Self {
        if let Some(details) = &mut self.0 {
            details.position.get_or_insert(position);
        }
        self
    }

    /// Notes that the error has passed the map at `start`.
    #[cold]
    pub(super) fn in_map(mut self, start: Position) -> Self {
        // Without a position, no entry has failed, but the buffer of a flattened struct.
        if let Some(details) = &mut self.0
            && details.position.is_some()
        {
            details.maps.push(start);
        }
        self
    }

    /// Notes that the cause quotes the name of a method, which is not data.
    #[cold]
    pub(super) fn about_method(mut self) -> Self {
        if let Some(details) = &mut self.0 {
            details.may_quote = false;
        }
        self
    }

    #[cold]
    pub(super) fn with_clue(mut self, clue: Clue) -> Self {
        if let Some(details) = &mut self.0 {
            details.clue = Some(clue);
        }
        self
    }

    pub(super) fn clue(&self) -> Option<Clue> {
        self.0.as_ref()?.clue
    }

    /// Returns the start of the innermost value that has failed, unless that is the whole value.
    pub(super) fn position(&self) -> Option<Position> {
        self.0.as_ref()?.position
    }

    pub(super) fn is_missing_field(&self) -> bool {
        matches!(self.clue(), Some(Clue::MissingField(_)))
    }

    /// Returns the cause, after the path of the field in `input`, which the decoder has read.
    #[cold]
    pub(super) fn describe_decoding(&self, input: Reader<'_>) -> String {
        let Some(details) = &self.0 else {
            return self.to_string();
        };
        let start = details.position.unwrap_or_else(|| input.position());
        let culprit = details.culprit.as_ref();
        let exact =
            culprit.and_then(|culprit| path::only_match(input, start, &|token| culprit.is(token)));
        let keys = Keys {
            maps: &details.maps,
            untyped_from: start,
        };
        let path = path::to(input, Some(exact.unwrap_or(start)), keys);
        if details.may_quote {
            Self::new(redact(&details.cause, input, start)).after(&path)
        } else {
            self.after(&path)
        }
    }

    /// Returns the cause, after the path of its position, or else of the field at which `output`
    /// breaks off.
    #[cold]
    pub(super) fn describe_encoding(&self, output: Reader<'_>) -> String {
        let keys = Keys {
            maps: &[],
            untyped_from: output.position(),
        };
        self.after(&path::to(output, self.position(), keys))
    }

    fn after(&self, path: &str) -> String {
        match path {
            "" => self.to_string(),
            path => format!("at `{path}`: {self}"),
        }
    }

    fn of_text(cause: String) -> Self {
        // This is all that serde says about such a number in a buffer.
        let culprit = if cause.ends_with("128 is not supported") {
            Some(Culprit::Wide)
        } else {
            None
        };
        Self(Some(Box::new(Details {
            cause,
            culprit,
            ..Details::default()
        })))
    }

    fn rejected(what: &str, found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        let kind = kind_of(found);
        let mut error = Self::new(format_args!("{what}: {kind}, expected {expected}"));
        if let Some(details) = &mut error.0 {
            details.culprit = match found {
                Unexpected::Unsigned(number) => Some(Culprit::Integer(number.into())),
                Unexpected::Signed(number) => Some(Culprit::Integer(number.into())),
                // An untagged enum drops an error for each variant that it tries, so don't copy much.
                Unexpected::Str(text) if text.len() <= CAUSE_SIZE_MAX => {
                    Some(Culprit::Text(text.to_owned()))
                }
                _ => None,
            };
        }
        error
    }
}

impl Culprit {
    fn is(&self, token: Token<'_>) -> bool {
        match self {
            Self::Integer(number) => token.integer() == Some(*number),
            Self::Text(text) => token == Token::Text(text.as_bytes()),
            Self::Wide => matches!(token, Token::Bytes(bytes) if bytes.len() == 16),
        }
    }
}

impl Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(details) = &self.0 else {
            return f.write_str("stopped early");
        };
        let mut cause = details.cause.clone();
        if cause.len() > CAUSE_SIZE_MAX {
            let start = cause.floor_char_boundary(CAUSE_SIZE_MAX / 2);
            let end = cause.ceil_char_boundary(cause.len() - CAUSE_SIZE_MAX / 2);
            cause.replace_range(start..end, "…");
        }
        for letter in cause.chars() {
            if letter.is_control() {
                letter.escape_debug().fmt(f)?;
            } else {
                letter.fmt(f)?;
            }
        }
        if self.is_missing_field() {
            f.write_str(MISSING_FIELD_ADVICE)?;
        }
        Ok(())
    }
}

impl std::error::Error for Error {}

impl ser::Error for Error {
    fn custom<T: Display>(cause: T) -> Self {
        Self::new(cause)
    }
}

impl de::Error for Error {
    fn custom<T: Display>(cause: T) -> Self {
        Self::foreign(cause)
    }

    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::rejected("invalid type", found, expected)
    }

    fn invalid_value(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::rejected("invalid value", found, expected)
    }

    fn invalid_length(len: usize, expected: &dyn Expected) -> Self {
        Self::new(de::value::Error::invalid_length(len, expected))
    }

    fn unknown_field(field: &str, expected: &'static [&'static str]) -> Self {
        let shown = if looks_like_field(field) {
            field
        } else {
            "…"
        };
        Self::new(de::value::Error::unknown_field(shown, expected))
    }

    fn duplicate_field(field: &'static str) -> Self {
        Self::new(de::value::Error::duplicate_field(field)).with_clue(Clue::DuplicateField(field))
    }

    fn missing_field(field: &'static str) -> Self {
        Self(Some(Box::new(Details {
            cause: format!("missing field `{field}`"),
            clue: Some(Clue::MissingField(field)),
            ..Details::default()
        })))
    }
}
