//! Pure: estimates whether a secret can be guessed.
//!
//! The estimate follows zxcvbn (Wheeler, 2016), with a few words instead of its dictionaries. It
//! finds the secrets that people type to get past the length rule, not every weak one.

use zeroize::Zeroizing;

use super::Secret;

/// A secret with a lower estimate, in bits, is weak.
const BITS_MIN: f64 = 60.0;

/// The estimate for a word, a repetition or a sequence, whatever its length is.
const PATTERN_BITS: f64 = 8.0;
const PATTERN_SIZE_MIN: usize = 3;

/// Only this many bytes are examined, because the search for repetitions is slow.
const SIZE_MAX: usize = 128;

const WORDS: &str = "admin battery change cluster cookie correct default demo dev dummy example \
    hello here horse insecure key letmein local long noex node p@ssw0rd pass passphrase passw0rd \
    password placeholder please prod production random replace secret secure shared staging staple \
    string super test this token very welcome world your";

const SEQUENCES: [&str; 6] = [
    "01234567890",
    "abcdefghijklmnopqrstuvwxyz",
    "qwertyuiopasdfghjklzxcvbnm",
    "qwertzuiopasdfghjklyxcvbnm",
    "1q2w3e4r5t6y7u8i9o0p",
    "1qaz2wsx3edc4rfv5tgb",
];

/// Whether the secret is short, or consists mostly of common words, sequences and repetitions.
pub(crate) fn is_weak(secret: &Secret) -> bool {
    let bytes = secret.expose().as_bytes();
    let bytes = &bytes[..bytes.len().min(SIZE_MAX)];
    let text = Zeroizing::new(bytes.to_ascii_lowercase());
    let character_bits = bits_of(bytes);
    let mut position = 0;
    let mut bits = 0.0;
    while position < text.len() {
        let (size, part_bits) = match pattern_size(&text, position) {
            size @ PATTERN_SIZE_MIN.. => (size, PATTERN_BITS),
            _ if b" -_.".contains(&text[position]) => (1, 2.0),
            _ => (1, character_bits),
        };
        position += size;
        bits += part_bits;
    }
    bits < BITS_MIN
}

/// The bits of one random character of the alphabet that the text uses.
fn bits_of(text: &[u8]) -> f64 {
    let alphabet: f64 = if text.iter().all(u8::is_ascii_digit) {
        10.0
    } else if text.iter().all(u8::is_ascii_hexdigit) {
        16.0
    } else if text.iter().any(u8::is_ascii_uppercase) {
        64.0
    } else {
        36.0
    };
    alphabet.log2()
}

/// The size of the longest word, repetition or sequence that begins at `position`.
fn pattern_size(text: &[u8], position: usize) -> usize {
    fn common<'a>(one: &[u8], other: impl IntoIterator<Item = &'a u8>) -> usize {
        one.iter().zip(other).take_while(|(a, b)| a == b).count()
    }
    let rest = &text[position..];
    let words = WORDS
        .split(' ')
        .filter(|word| rest.starts_with(word.as_bytes()));
    let repetitions = (0..position).map(|start| common(rest, &text[start..]));
    let sequences = SEQUENCES.iter().flat_map(|sequence| {
        let parts = (0..=sequence.len()).map(|at| sequence.as_bytes().split_at(at));
        parts.map(|(before, after)| common(rest, after).max(common(rest, before.iter().rev())))
    });
    words
        .map(str::len)
        .chain(repetitions)
        .chain(sequences)
        .max()
        .unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_sequences_and_repetitions_are_weak() {
        for secret in [
            "passwordpassword",
            "PasswordPassword123!",
            "changemechangeme",
            "my-super-secret-key",
            "correct horse battery staple",
            "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa",
            "x7Kq2x7Kq2x7Kq2x7Kq2",
            "0123456789abcdef0123456789abcdef",
            "9876543210987654",
            "qwertyuiopasdfgh",
            "2718093465120957",
        ] {
            assert!(is_weak(&Secret::new(secret)), "{secret}");
        }
    }

    #[test]
    fn random_secrets_are_not_weak() {
        for seed in 0..500_u32 {
            let hex = blake3::hash(&seed.to_be_bytes()).to_hex();
            assert!(!is_weak(&Secret::new(&hex[..32])), "{hex}");
        }
        for secret in ["Zk3+vQ9xT1mB/7Lw", "otter plinth gravy umlaut kiosk fjord"] {
            assert!(!is_weak(&Secret::new(secret)), "{secret}");
        }
    }
}
