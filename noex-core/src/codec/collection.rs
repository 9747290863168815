//! `Collection`: recognizes sets.
//!
//! serde passes a set to a serializer like a list, so only the name of its type tells them apart.
//! Digests and encoded keys outlive the program, so the answers for a type must never change.

use std::any::type_name;

/// The type that a `Serialize` has passed to `collect_seq` or `collect_map`.
#[derive(Clone, Copy)]
pub(crate) struct Collection {
    type_name: &'static str,
}

impl Collection {
    #[inline]
    pub(crate) fn of<T>() -> Self {
        Self {
            type_name: type_name::<T>(),
        }
    }

    /// Returns `true` if the order of the elements is known to mean nothing.
    ///
    /// Only the text before the first `<` counts, so a slice of sets is a set too.
    pub(crate) fn is_set(self) -> bool {
        let path = self.type_name.split('<').next().unwrap_or_default();
        path.ends_with("::HashSet")
            || path.ends_with("::BTreeSet")
            || path.ends_with("::BinaryHeap")
    }

    /// Returns `true` for a slice, whatever its elements are.
    #[inline]
    pub(crate) fn is_slice(self) -> bool {
        self.type_name.starts_with("&[")
    }

    /// Returns `true` if the order is known not to be random, as in slices, `Vec` and the B-trees.
    ///
    /// This is not the opposite of [`is_set`](Self::is_set): both are `true` for a `BTreeSet`, and
    /// both are `false` for an unknown type.
    #[inline]
    pub(crate) fn has_fixed_order(self) -> bool {
        self.type_name.starts_with("&alloc::") || self.is_slice()
    }
}
