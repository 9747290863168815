//! Pure: the names of an enum, its variants and their fields.

#![expect(
    clippy::exhaustive_structs,
    reason = "the macros write them as literals"
)]

use crate::codec::msgpack::token::are_equal;

pub(super) type Name = &'static str;

/// A generated enum.
#[derive(Debug)]
pub struct Enum {
    /// The name of the type.
    pub name: Name,
    /// The names of the variants.
    pub variants: Names,
    /// The fields of each variant.
    pub fields: &'static [Fields],
}

/// The fields of a struct or of a variant.
#[derive(Debug)]
pub struct Fields {
    /// What errors call the struct or the variant.
    pub expecting: Name,
    /// The names of the fields.
    pub names: Names,
    /// The number of fields that a list must have. The later ones must be options.
    pub required: usize,
}

/// The names of some variants or fields.
#[derive(Debug)]
pub struct Names {
    /// The name that is written for each of them.
    pub written: &'static [Name],
    /// For each of them in turn, its name and its aliases, sorted.
    pub known: &'static [Name],
    /// For each known name, the index of its variant or field.
    pub indices: &'static [usize],
}

impl Names {
    /// Returns the index of the variant or field with this name or alias.
    #[inline]
    pub(super) fn index_of(&self, name: &[u8]) -> Option<usize> {
        // The decoder passes on the very text that it has got from this table, if it can.
        let is_same = |known: &Name| std::ptr::eq(known.as_bytes(), name);
        let is_equal = |known: &Name| are_equal(known.as_bytes(), name);
        let position = match self.known.iter().position(is_same) {
            Some(position) => position,
            None => self.known.iter().position(is_equal)?,
        };
        Some(self.indices[position])
    }
}
