//! Pure: `LeaseId`, `Version` and `StoredTime`. Each is stored, encoded and printed as its number.

use std::fmt;
use std::ops::Add;
use std::time::Duration;

use serde::{Deserialize, Serialize};

macro_rules! number {
    ($(#[$doc:meta])* $name:ident, $from:ident, $to:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(u64);

        impl $name {
            /// Converts from the stored form. Every value is valid.
            #[must_use]
            #[inline]
            pub const fn $from(number: u64) -> Self {
                Self(number)
            }

            /// Converts to the stored form.
            #[must_use]
            #[inline]
            pub const fn $to(self) -> u64 {
                self.0
            }

            /// Returns the same bits as a `bigint` of SQL.
            #[must_use]
            #[inline]
            pub const fn cast_signed(self) -> i64 {
                self.0.cast_signed()
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&self.0, f)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }
    };
}

number! {
    /// Identifies a lease among all that a store has ever had.
    LeaseId, new, get
}

number! {
    /// Counts the writes of a row.
    Version, new, get
}

number! {
    /// A time in whole milliseconds since 1970.
    StoredTime, from_millis, as_millis
}

impl Version {
    /// The version of a row that was never written.
    pub const NONE: Self = Self(0);

    /// The version of a new row.
    pub const FIRST: Self = Self(1);

    /// Returns the version of the write that follows this one.
    #[must_use]
    #[inline]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl StoredTime {
    /// The beginning of 1970.
    pub const ZERO: Self = Self(0);

    /// The latest time that a store can hold.
    pub const MAX: Self = Self(i64::MAX.unsigned_abs());

    /// Rounds a time since 1970 up, so that nothing that is set for it is early. The result is at most
    /// [`MAX`](Self::MAX).
    #[must_use]
    #[inline]
    pub fn ceil(time: Duration) -> Self {
        Self(ceil_millis(time)).min(Self::MAX)
    }

    /// Rounds a time since 1970 down, so that the result has passed.
    #[must_use]
    #[inline]
    pub fn floor(time: Duration) -> Self {
        Self(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
    }

    /// Returns the time since 1970.
    #[must_use]
    #[inline]
    pub const fn to_duration(self) -> Duration {
        Duration::from_millis(self.0)
    }

    /// Returns zero if `earlier` is later.
    #[must_use]
    #[inline]
    pub const fn duration_since(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }

    /// Returns the span between two times, whichever is later.
    #[must_use]
    #[inline]
    pub const fn abs_diff(self, other: Self) -> Duration {
        Duration::from_millis(self.0.abs_diff(other.0))
    }
}

/// Rounds up, and saturates. The sum can be later than [`StoredTime::MAX`].
impl Add<Duration> for StoredTime {
    type Output = Self;

    #[inline]
    fn add(self, span: Duration) -> Self {
        Self(self.0.saturating_add(ceil_millis(span)))
    }
}

/// Rounds up, and saturates.
#[inline]
pub(crate) fn ceil_millis(span: Duration) -> u64 {
    u64::try_from(span.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_round_and_saturate() {
        let time = Duration::from_micros(1_001);
        assert_eq!(StoredTime::floor(time), StoredTime(1));
        assert_eq!(StoredTime::ceil(time), StoredTime(2));
        assert_eq!(StoredTime::ceil(Duration::MAX), StoredTime::MAX);
        assert_eq!(StoredTime(1) + time, StoredTime(3));
        assert_eq!(StoredTime(1) + Duration::MAX, StoredTime(u64::MAX));
        assert_eq!(StoredTime(1).duration_since(StoredTime(2)), Duration::ZERO);
    }
}
