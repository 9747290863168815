//! Pure: limits the size of a text in the log.

/// The maximum size of a message or a field, in bytes. Container runtimes split lines at 16 kB.
const SIZE_MAX: usize = 4_096;

/// Replaces the end of a long text with a note that says how much is missing.
#[must_use]
pub fn clip(text: String) -> String {
    if text.len() <= SIZE_MAX {
        return text;
    }
    let (start, rest) = text.split_at(text.floor_char_boundary(SIZE_MAX));
    format!("{start}… ({} more bytes)", rest.len())
}
