//! Pure: `CallKind`, which tells the handlers of one server apart.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::mem::discriminant;

/// Identifies the variant of a call. The typed and the encoded form of a variant are different kinds.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct CallKind(u64);

impl CallKind {
    /// Returns the kind of a typed call.
    #[cold]
    #[must_use]
    pub fn of<C>(call: &C) -> Self {
        let mut hasher = DefaultHasher::new();
        discriminant(call).hash(&mut hasher);
        Self(hasher.finish())
    }

    /// Returns the kind of an encoded call. A variant is a one-entry map, keyed by its name.
    /// All other calls of a protocol have the same kind.
    #[must_use]
    pub fn of_encoded(protocol: u64, payload: &[u8]) -> Self {
        let name = match payload {
            [0x81, marker @ 0xa0..=0xbf, rest @ ..] => rest.get(..usize::from(marker & 0x1f)),
            [0x81, 0xd9, length, rest @ ..] => rest.get(..usize::from(*length)),
            _ => None,
        };
        let mut hasher = DefaultHasher::new();
        (protocol, name).hash(&mut hasher);
        Self(hasher.finish())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kind_depends_on_the_variant_and_not_on_its_arguments() {
        assert_eq!(CallKind::of(&Some(1)), CallKind::of(&Some(2)));
        assert_ne!(CallKind::of(&Some(1)), CallKind::of(&None::<i32>));

        let kind = |payload: &[u8]| CallKind::of_encoded(7, payload);
        assert_eq!(kind(b"\x81\xa3Get\x01"), kind(b"\x81\xd9\x03Get\x02"));
        assert_ne!(kind(b"\x81\xa3Get\x01"), kind(b"\x81\xa3Put\x01"));
        assert_eq!(kind(b"\x81\xa3G"), kind(b""));
    }
}
