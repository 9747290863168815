//! Pure: `Shapes`, what one build of a program declares about one protocol.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::description::Shape;
use super::paths::{Step, locate};
use crate::codec::decode_value;

/// The shapes of a server type. The record of a protocol is a list of these, with the oldest first.
///
/// Stores keep them forever, so the order of the fields must never change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::exhaustive_structs, reason = "its fields are a stored format")]
pub struct Shapes {
    /// The key of an entity. It is unknown for other servers.
    pub key: Shape,
    /// The format number of the state.
    pub format: u32,
    /// The state.
    pub state: Shape,
    /// The types that migrations read, with their formats in ascending order.
    pub old: Vec<(u32, Shape)>,
    /// The sorted paths of the fields that are declared as removed.
    pub removed: Vec<String>,
}

impl Shapes {
    /// Returns `None` if the bytes are damaged, or if only a later release can read them.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        decode_value(bytes).ok()
    }

    /// Returns the stored form, which is MessagePack with structs as arrays.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        rmp_serde::to_vec(self).expect("shapes are plain data")
    }

    /// Returns `true` if the field at `path` is declared as removed, and the state does lack it.
    #[must_use]
    pub fn removes(&self, path: &[Step<'_>]) -> bool {
        let part = locate(&self.state, path);
        !part.is_field && self.removed.contains(&part.path)
    }

    /// Returns `true` if the type for `format` has a field at `path`, or if that is not known.
    #[must_use]
    pub fn may_have(&self, format: u32, path: &[Step<'_>]) -> bool {
        self.of_format(format)
            .is_some_and(|shape| !locate(shape, path).is_lacking)
    }

    /// Returns `true` if the type for `format` has a tuple at `path`.
    #[must_use]
    pub fn is_tuple(&self, format: u32, path: &[Step<'_>]) -> bool {
        self.of_format(format)
            .is_some_and(|shape| matches!(locate(shape, path).shape, Shape::Tuple(_)))
    }

    /// Returns the shape of the state, or of the migration that names exactly this format.
    pub(super) fn of_format(&self, format: u32) -> Option<&Shape> {
        let (_, shape) = self.formats().find(|(own, _)| *own == format)?;
        Some(shape)
    }

    /// Returns each format with its shape, starting with that of the state.
    pub(super) fn formats(&self) -> impl Iterator<Item = (u32, &Shape)> {
        let old = self.old.iter().map(|(format, shape)| (*format, shape));
        std::iter::once((self.format, &self.state)).chain(old)
    }
}

impl fmt::Display for Shapes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.key != Shape::Unknown {
            write!(f, "key {}, ", self.key)?;
        }
        write!(f, "format {} {}", self.format, self.state)?;
        for (format, shape) in &self.old {
            write!(f, ", from format {format} {shape}")?;
        }
        if !self.removed.is_empty() {
            write!(f, ", removed {:?}", self.removed)?;
        }
        Ok(())
    }
}
