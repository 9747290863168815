//! Pure: `CallTime`, how much time a call has.

use std::time::Duration;

use super::CallKind;

/// The time for the round trip to a remote caller, which is not measured. The part of its time-out
/// is too short for a call that has spent most of its time waiting for credit.
const ROUND_TRIP: Duration = Duration::from_millis(150);

/// The time of a call whose caller still waits.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CallTime {
    /// Its time-out. For a call from another node, the part that was left when it arrived.
    pub(crate) timeout: Duration,
    pub(crate) left: Duration,
    /// Whether the reply has to cross the network.
    pub(crate) is_remote: bool,
    /// How many of the next messages should have time to run too.
    pub(crate) followers: usize,
    pub(crate) kind: CallKind,
}

impl CallTime {
    /// How long stricter rules apply, at least, after a call did not fit, was late, or has timed out.
    pub(crate) const RECENT_TIME_MIN: Duration = Duration::from_secs(10);

    pub(crate) fn new(timeout: Duration, left: Duration, is_remote: bool) -> Self {
        Self {
            timeout,
            left,
            is_remote,
            followers: 0,
            kind: CallKind::default(),
        }
    }

    /// Records which handler the call is for.
    #[must_use]
    pub const fn with_kind(mut self, kind: CallKind) -> Self {
        self.kind = kind;
        self
    }

    /// Records that the call starts work on behalf of the next `followers` messages, such as
    /// looking up their receipts. That work is wasted if the messages are rejected.
    #[must_use]
    pub const fn with_followers(mut self, followers: usize) -> Self {
        self.followers = followers;
        self
    }

    /// Returns how much of its timeout the call has used.
    pub(crate) const fn waited(self) -> Duration {
        self.timeout.saturating_sub(self.left)
    }

    /// Returns nine tenths of the timeout.
    pub(crate) fn most_of_timeout(self) -> Duration {
        self.timeout - self.timeout / 10
    }

    /// Returns the margin for the reply to reach its caller.
    pub(crate) fn way_back(self) -> Duration {
        if self.is_remote {
            ROUND_TRIP.min(self.timeout / 3).max(self.timeout / 20)
        } else {
            self.timeout / 50
        }
    }

    /// Returns the time after which a reply counts as late.
    pub(crate) fn left_for_answer(self) -> Duration {
        if self.is_remote {
            self.left.saturating_sub(self.way_back())
        } else {
            self.left
        }
    }

    /// Returns how long the failure of another call counts as recent for this one.
    pub(crate) fn recent_time(self) -> Duration {
        Self::RECENT_TIME_MIN.max(2 * self.timeout)
    }
}
