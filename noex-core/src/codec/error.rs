//! Pure: `Error`, why a value can't be encoded or decoded.

use std::fmt::{self, Display};

use serde::de::{self, Expected, Unexpected};
use serde::ser;

use super::limits::{DEPTH_MAX, WRAPPERS_MAX};
use super::path;
use super::token::{Position, Reader, Token};

/// The maximum size of a cause. It can quote a string of the value.
const CAUSE_SIZE_MAX: usize = 500;

/// Without details, this is the request to stop early, which needs no allocation.
#[derive(Debug, Clone)]
pub(super) struct Error(Option<Box<Details>>);

#[derive(Debug, Clone, Default)]
struct Details {
    cause: String,
    /// The start of the innermost value that has failed.
    position: Option<Position>,
    culprit: Option<Culprit>,
    is_missing_field: bool,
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

    pub(super) fn is_missing_field(&self) -> bool {
        self.0
            .as_ref()
            .is_some_and(|details| details.is_missing_field)
    }

    /// Returns the cause, after the path of the field in `input`, which the decoder has read.
    #[cold]
    pub(super) fn describe_decoding(&self, input: Reader<'_>) -> String {
        let details = self.0.as_deref();
        let start = details.and_then(|details| details.position);
        let start = start.unwrap_or_else(|| input.position());
        let culprit = details.and_then(|details| details.culprit.as_ref());
        let exact =
            culprit.and_then(|culprit| path::only_match(input, start, &|token| culprit.is(token)));
        self.after(&path::to(input, Some(exact.unwrap_or(start))))
    }

    /// Returns the cause, after the path of the field at which `output` breaks off.
    #[cold]
    pub(super) fn describe_encoding(&self, output: Reader<'_>) -> String {
        self.after(&path::to(output, None))
    }

    fn after(&self, path: &str) -> String {
        match path {
            "" => self.to_string(),
            path => format!("at `{path}`: {self}"),
        }
    }

    fn of_text(mut cause: String) -> Self {
        if cause.len() > CAUSE_SIZE_MAX {
            let start = cause.floor_char_boundary(CAUSE_SIZE_MAX / 2);
            let end = cause.ceil_char_boundary(cause.len() - CAUSE_SIZE_MAX / 2);
            cause.replace_range(start..end, "…");
        }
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
        // An untagged enum drops an error for each variant that it tries, so don't copy much.
        let found = match found {
            Unexpected::Str(text) if text.len() > CAUSE_SIZE_MAX => Unexpected::Other("string"),
            found => found,
        };
        let mut error = Self::new(format_args!("{what}: {found}, expected {expected}"));
        if let Some(details) = &mut error.0 {
            details.culprit = match found {
                Unexpected::Unsigned(number) => Some(Culprit::Integer(number.into())),
                Unexpected::Signed(number) => Some(Culprit::Integer(number.into())),
                Unexpected::Str(text) => Some(Culprit::Text(text.to_owned())),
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
        for letter in details.cause.chars() {
            if letter.is_control() {
                letter.escape_debug().fmt(f)?;
            } else {
                letter.fmt(f)?;
            }
        }
        if details.is_missing_field {
            f.write_str("; give it #[serde(default)]")?;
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
        Self::new(cause)
    }

    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::rejected("invalid type", found, expected)
    }

    fn invalid_value(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::rejected("invalid value", found, expected)
    }

    fn missing_field(field: &'static str) -> Self {
        Self(Some(Box::new(Details {
            cause: format!("missing field `{field}`"),
            is_missing_field: true,
            ..Details::default()
        })))
    }
}
