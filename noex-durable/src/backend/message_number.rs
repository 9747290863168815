//! Pure: `MessageNumber`, which orders the messages of a lane, and tells them from timers.

use super::stored;

/// The position of a message in its lane. Numbers sort like their stored form.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct MessageNumber(u64);

impl MessageNumber {
    /// The number of each timer and job. These are alone in their lanes.
    pub const TIMER: Self = Self(stored!(no_number));

    /// The number of a new message, until the store gives it one. It is never stored, so it can
    /// have the same value as [`TIMER`](Self::TIMER).
    pub const UNASSIGNED: Self = Self(0);

    /// Converts from the stored form. Every value is valid.
    #[must_use]
    pub const fn from_stored(stored: u64) -> Self {
        Self(stored)
    }

    /// Converts to the stored form: 0 for a timer, and at least 1 for a message.
    #[must_use]
    pub const fn to_stored(self) -> u64 {
        self.0
    }

    /// Returns `true` if a store has given this number to a message.
    #[must_use]
    pub const fn is_assigned(self) -> bool {
        self.0 != Self::TIMER.0
    }
}
