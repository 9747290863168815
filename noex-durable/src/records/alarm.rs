//! Pure: `Alarm`, the alarm of a running server. Times are in milliseconds since 1970.

use crate::backend::StoredTime;

/// | from | `new` | `ring`, if it is due | `end_handler` |
/// |---|---|---|---|
/// | `Off` | `Set` or `Off` | | |
/// | `Set` | `Set` or `Off` | `Ringing` | |
/// | `Ringing` | `Set` or `Off` | | `Off` |
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Alarm {
    Off,
    Set(StoredTime),
    /// Its handler runs. A commit in the middle of that handler still stores the alarm, so that the
    /// handler runs again after a crash.
    Ringing(StoredTime),
}

impl Alarm {
    pub(super) const fn new(due: Option<StoredTime>) -> Self {
        match due {
            Some(due) => Self::Set(due),
            None => Self::Off,
        }
    }

    /// Returns `true` if the server has to handle the alarm `now`.
    pub(super) fn ring(&mut self, now: StoredTime) -> bool {
        match *self {
            Self::Set(due) if due <= now => {
                *self = Self::Ringing(due);
                true
            }
            Self::Off | Self::Set(_) | Self::Ringing(_) => false,
        }
    }

    pub(super) const fn end_handler(&mut self) {
        if let Self::Ringing(_) = self {
            *self = Self::Off;
        }
    }

    /// Returns the time of an alarm that has yet to ring.
    pub(super) const fn pending(self) -> Option<StoredTime> {
        match self {
            Self::Set(due) => Some(due),
            Self::Off | Self::Ringing(_) => None,
        }
    }

    /// Returns the time that a commit stores.
    pub(super) const fn to_store(self) -> Option<StoredTime> {
        match self {
            Self::Set(due) | Self::Ringing(due) => Some(due),
            Self::Off => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Alarm::{Off, Ringing, Set};
    use super::StoredTime;

    #[test]
    fn each_transition_is_as_in_the_table() {
        let at = StoredTime::from_millis;
        // Each alarm, after a ring at the time 5, and after the end of a handler.
        let table = [
            (Off, Off, Off),
            (Set(at(5)), Ringing(at(5)), Set(at(5))),
            (Set(at(6)), Set(at(6)), Set(at(6))),
            (Ringing(at(5)), Ringing(at(5)), Off),
        ];
        for (before, after_ring, after_handler) in table {
            let mut alarm = before;
            assert_eq!(alarm.ring(at(5)), after_ring != before);
            assert_eq!(alarm, after_ring);
            let mut alarm = before;
            alarm.end_handler();
            assert_eq!(alarm, after_handler);
        }
    }
}
