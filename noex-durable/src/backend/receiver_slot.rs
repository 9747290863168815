//! Pure: `ReceiverSlot`, by which a node finds the messages for the servers that it runs.

use noex_core::id::EncodedKey;

/// The number of slots of each entity type, which never changes.
const ENTITY_SLOTS: i16 = 1_024;

/// The slot of the entity that a message is for, or [`NAMED`](Self::NAMED).
///
/// Values sort like their stored form, so named servers come first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReceiverSlot(i16);

impl ReceiverSlot {
    /// The receiver is a named server, not an entity.
    pub const NAMED: Self = Self(-1);

    /// Returns the value for an entity in the slot with this `number`.
    #[must_use]
    pub const fn entity(number: u16) -> Self {
        Self(number.cast_signed())
    }

    /// Returns the value for the queue of jobs with this `key`. Each queue has a slot of its own, so
    /// that its reads pass over no rows of other queues.
    pub(crate) fn of_queue(key: &EncodedKey) -> Self {
        // A small number is its own MessagePack.
        Self(key.0.first().copied().unwrap_or_default().into())
    }

    /// Returns all values that a row can have, sorted.
    pub fn all() -> impl Iterator<Item = Self> {
        (Self::NAMED.0..ENTITY_SLOTS).map(Self)
    }

    /// Converts from the stored form. No scan finds a row with a value that is neither a slot nor
    /// that of [`NAMED`](Self::NAMED).
    #[must_use]
    pub const fn from_stored(stored: i16) -> Self {
        Self(stored)
    }

    /// Converts to the stored form: -1 for a named server, and otherwise the number of the slot.
    #[must_use]
    pub const fn to_stored(self) -> i16 {
        self.0
    }
}
