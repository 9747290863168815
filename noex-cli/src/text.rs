//! Pure: which characters of a user's text must not reach a terminal.

/// Whether a character controls a terminal, breaks or reorders a line, or is invisible.
pub(crate) fn is_harmful(character: char) -> bool {
    character.is_control()
        || matches!(
            u32::from(character),
            0x61c | 0x200b | 0x200e | 0x200f | 0x2028..=0x202e | 0x2060..=0x206f | 0xfeff
        )
}

/// Replaces harmful characters with `?`. Keeps `\n`, because states and some errors have several
/// lines.
pub(crate) fn harmless(text: &str) -> String {
    text.replace(|character| character != '\n' && is_harmful(character), "?")
}
