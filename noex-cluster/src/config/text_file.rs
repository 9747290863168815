//! Pure: decodes the bytes of a configuration file or a secret file.

use zeroize::Zeroizing;

/// Decodes UTF-8, or UTF-16 with a byte order mark, which Windows PowerShell writes. The mark of
/// UTF-8 stays in the text, because both readers skip it.
///
/// The text may contain a secret, so its memory is cleared on drop.
pub(crate) fn decode(bytes: &[u8]) -> Option<Zeroizing<String>> {
    match bytes {
        [0xff, 0xfe, rest @ ..] => decode_utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => decode_utf16(rest, u16::from_be_bytes),
        _ => Some(Zeroizing::new(str::from_utf8(bytes).ok()?.to_owned())),
    }
}

fn decode_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Option<Zeroizing<String>> {
    let (pairs, []) = bytes.as_chunks() else {
        return None;
    };
    // Allocate the full size up front, because reallocating would leave copies in memory.
    let mut text = Zeroizing::new(String::with_capacity(3 * pairs.len()));
    for character in char::decode_utf16(pairs.iter().copied().map(unit)) {
        match character {
            // UTF-32 begins with the same bytes as UTF-16, and would yield zeros.
            Ok('\0') | Err(_) => return None,
            Ok(character) => text.push(character),
        }
    }
    Some(text)
}
