//! Pure: `Escaped`, a text that can't begin a new log line or control a terminal.
//!
//! A field that contains a control character is passed to `tracing` as a string, which text
//! subscribers escape and JSON keeps exact. The default layer also escapes the lines and the spans
//! of the program.

use std::fmt::{self, Display, Write};

/// Returns `true` if `letter` ends a line, controls a terminal, or changes the direction in which
/// the text around it is shown.
#[must_use]
pub fn is_unsafe(letter: char) -> bool {
    let is_direction = matches!(
        letter,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
    );
    is_direction || letter.is_control() || matches!(letter, '\u{2028}' | '\u{2029}')
}

/// Writes each [unsafe](is_unsafe) character as in a Rust string, such as `\n` or `\u{1b}`. It
/// wraps either the value that is shown, or the writer.
#[derive(Debug)]
#[expect(clippy::exhaustive_structs, reason = "it is only a wrapper")]
pub struct Escaped<T>(pub T);

impl<T: Display> Display for Escaped<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(Escaped(f), "{}", self.0)
    }
}

impl<W: Write> Write for Escaped<W> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let mut written = 0;
        for (at, letter) in text.match_indices(is_unsafe) {
            write!(self.0, "{}{}", &text[written..at], letter.escape_default())?;
            written = at + letter.len();
        }
        self.0.write_str(&text[written..])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unsafe_characters_are_escaped() {
        let text = "žluť \"שלום\" \\ \r\n\u{1b}\u{9b}\u{2028}\u{202e}.";
        let expected = r#"žluť "שלום" \ \r\n\u{1b}\u{9b}\u{2028}\u{202e}."#;
        assert_eq!(Escaped(text).to_string(), expected);
    }
}
