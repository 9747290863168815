//! Pure: `Form`, the ways in which a value can be written. `docs/design/values.md` has the reasons.

/// How the encoder writes the values that MessagePack leaves in doubt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::codec) enum Form {
    /// The bytes of `rmp-serde`, with named fields and with a `Vec<u8>` as a byte string.
    Compact,
    /// Like `Compact`, but a `Vec<u8>` is an array.
    Lists,
    /// Starts with the [mark](super::token::MARK), and is human-readable. In a buffer of serde, a
    /// byte string is a list unless it has a mark. A `Some` around nil has a mark too.
    Exact,
    /// Like `Exact`, but byte strings have no marks, so that no `String` in a buffer takes them.
    ExactOptions,
    /// Like `Exact`, without any marks inside. A type sees what it would see in JSON.
    LikeJson,
}

impl Form {
    #[inline]
    pub(in crate::codec) const fn is_marked(self) -> bool {
        !matches!(self, Self::Compact | Self::Lists)
    }

    pub(super) const fn marks_options(self) -> bool {
        matches!(self, Self::Exact | Self::ExactOptions)
    }
}

/// Counts the parts of a value that may not come back from the compact form.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(in crate::codec) struct Doubts {
    /// Parts that come back if they are read with their type: byte strings, unit structs, 128-bit
    /// numbers, and each question whether the format is human-readable.
    pub(in crate::codec) open: usize,
    /// The byte strings that were lists.
    pub(in crate::codec) lists: usize,
    /// Parts that can turn into something else without an error: 128-bit numbers, and each `Some`
    /// around nil.
    pub(in crate::codec) fragile: usize,
    /// Whether a struct has left out a field, which it may need when it is decoded.
    pub(in crate::codec) has_skipped: bool,
    /// Whether there is a `Some` around nil.
    pub(in crate::codec) hides_some: bool,
    /// Whether there may be an IPv6 socket address, whose scope serde only writes as text.
    pub(in crate::codec) may_hide_scope: bool,
}

impl Doubts {
    #[inline]
    pub(in crate::codec) const fn are_none(self) -> bool {
        self.open == 0 && self.are_all_counted()
    }

    /// Whether all is well once the `open` parts were read with their types.
    #[inline]
    pub(super) const fn are_all_counted(self) -> bool {
        !self.has_skipped && !self.hides_some
    }
}
