//! Prints the result of a command.

use std::io::{self, ErrorKind, Write, stdout};

/// Prints `text` and a line break. A reader that has left, such as `head`, has all that it wants, so
/// that does not change the exit code.
pub(crate) fn print_line(text: &str) -> io::Result<()> {
    match writeln!(stdout(), "{text}") {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        written => written,
    }
}
