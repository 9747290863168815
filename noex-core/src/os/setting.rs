//! Cleans settings. Every variable of noex and every value in its files passes through here.
//!
//! Editors, shells and env files add characters that are invisible or unintended: blanks, `\r`, a
//! byte order mark, and quotes that `docker run --env-file` does not remove.
//!
//! Such characters can be a part of a path or of the URL of a store, which can name the only copy
//! of the data. So these are not simply cleaned. If both files exist, the node logs both names,
//! because a refusal would stop a node that has always used one of them.
//!
//! Secrets are not rated with zxcvbn: its dictionaries would be in every program, for one warning.

use std::env::{self, VarError};
use std::net::Ipv4Addr;
use std::path::Path;

use crate::report;

/// The quotes that [`clean`] removes, as opening and closing character.
const QUOTES: [(char, char); 5] = [('"', '"'), ('\'', '\''), ('“', '”'), ('„', '“'), ('‘', '’')];

/// A variable whose value is not valid UTF-8. Contains its name.
#[derive(Debug, thiserror::Error)]
#[error("{0}: is not valid UTF-8")]
#[non_exhaustive]
pub struct NotText(pub String);

/// Returns the value of a variable as it is written, or `None` if nothing is left of it after
/// [`clean`].
///
/// # Errors
/// [`NotText`] if the value is not valid UTF-8.
pub fn variable(name: &str) -> Result<Option<String>, NotText> {
    match env::var(name) {
        Ok(value) if clean(&value).is_empty() => Ok(None),
        Ok(value) => Ok(Some(value)),
        Err(VarError::NotPresent) => Ok(None),
        Err(VarError::NotUnicode(_)) => Err(NotText(name.to_owned())),
    }
}

/// Removes blanks and pairs of quotes from both ends of a value.
#[must_use]
pub fn clean(written: &str) -> &str {
    let mut text = written.trim_matches(is_blank);
    while let Some(inner) = unquote(text) {
        text = inner.trim_matches(is_blank);
    }
    text
}

/// Returns what is between the quotes, if `text` begins and ends with a pair of them.
fn unquote(text: &str) -> Option<&str> {
    for (open, close) in QUOTES {
        // In `"a","b"`, the first and the last quote are not a pair.
        if let Some(rest) = text.strip_prefix(open)
            && let Some(inner) = rest.strip_suffix(close)
            && !inner.contains(close)
        {
            return Some(inner);
        }
    }
    None
}

/// Returns the path of the file that a setting means: the [cleaned](clean) one, unless a file has
/// exactly the name that is written. This file may be in use, so it wins, with a warning.
#[must_use]
pub fn path<'a>(written: &'a str, cleaned: &'a str) -> &'a Path {
    let written = Path::new(written);
    let cleaned = Path::new(cleaned);
    if written == cleaned || written.symlink_metadata().is_err() {
        return cleaned;
    }
    if cleaned.symlink_metadata().is_ok() {
        report!(
            warn, EventKind::BadSetting, used = ?written, ignored = ?cleaned,
            "two files differ only in blanks or quotes around their name: using the one that the \
             setting names exactly; check which one is right, and correct the setting"
        );
    } else {
        report!(
            warn, EventKind::BadSetting, path = ?written,
            "the name of this file has blanks or quotes around it: using it; to remove them, \
             rename the file before you correct the setting"
        );
    }
    written
}

/// Whether a character is white space or invisible, such as a byte order mark.
#[must_use]
pub fn is_blank(character: char) -> bool {
    character.is_whitespace()
        || matches!(
            character,
            '\0' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}'
        )
}

/// Whether a character is one of the quotes that [`clean`] removes.
#[must_use]
pub fn is_quote(character: char) -> bool {
    let is_in_pair = |&(open, close): &(char, char)| character == open || character == close;
    QUOTES.iter().any(is_in_pair)
}

/// Whether `host` consists of numbers, but is not a plain IPv4 address. Resolvers still read most
/// such texts as one: `99999` as 0.1.134.159, and `010.0.0.1` as 8.0.0.1.
#[must_use]
pub fn is_malformed_ipv4(host: &str) -> bool {
    let is_number = |part: &str| match part.as_bytes() {
        [b'0', b'x' | b'X', digits @ ..] => digits.iter().all(u8::is_ascii_hexdigit),
        digits => digits.iter().all(u8::is_ascii_digit),
    };
    host.split('.').all(is_number) && host.parse::<Ipv4Addr>().is_err()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blanks_and_pairs_of_quotes_are_removed_from_both_ends() {
        for written in [
            "a b",
            " a b\t",
            "a b\r\n",
            "\u{feff}a b",
            "\u{a0}a b\u{200b}",
            "\"a b\"\r",
            "' a b '",
            "'\"a b\"'",
            "“a b”",
        ] {
            assert_eq!(clean(written), "a b", "{written:?}");
        }
        assert_eq!(clean("\"\""), "");
    }

    #[test]
    fn quotes_that_are_not_a_pair_stay() {
        for written in ["\"", "\"a", "a'", "\"a'", "\"a\",\"b\""] {
            assert_eq!(clean(written), written);
        }
    }
}
