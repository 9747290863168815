//! Pure: `TimeoutInfo` and `Expiry`, the time-out and the deadline of a call in one word each.

use std::time::Duration;

use super::Generation;

/// A flag in the bits of an [`Expiry`]. If it is set, the other bits are a deadline. Otherwise they
/// are the generation of a call that has no deadline yet.
const RUNNING: u64 = 1 << 63;

/// The number of bits for a time-out in milliseconds. This is enough for two years.
const WAIT_BITS: u32 = 36;
const MILLIS_MAX: u64 = (1 << WAIT_BITS) - 1;

/// The duration used for any time-out that does not fit into `WAIT_BITS` bits. It is very long
/// because waiting for a process to end uses such a time-out, which must never expire.
const FOREVER: Duration = Duration::from_hours(30 * 365 * 24);

/// The time-out of a call, rounded up to milliseconds, packed into one word with an id for the
/// caller's node (the id of its `Deadlines`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TimeoutInfo(u64);

impl TimeoutInfo {
    #[inline]
    pub(crate) fn new(owner: u32, wait: Duration) -> Self {
        let rest = u64::from(wait.subsec_nanos().div_ceil(1_000_000));
        let millis = wait.as_secs().saturating_mul(1000).saturating_add(rest);
        Self(u64::from(owner) << WAIT_BITS | millis.min(MILLIS_MAX))
    }

    pub(super) const fn from_bits(bits: u64) -> Self {
        Self(bits)
    }

    pub(super) const fn bits(self) -> u64 {
        self.0
    }

    pub(crate) const fn is_of(self, owner: u32) -> bool {
        // Only the lower 28 bits of the id are kept. No program starts enough nodes for them to
        // repeat.
        self.0 >> WAIT_BITS == owner as u64 & ((1 << (64 - WAIT_BITS)) - 1)
    }

    pub(crate) const fn wait(self) -> Duration {
        match self.0 & MILLIS_MAX {
            MILLIS_MAX => FOREVER,
            millis => Duration::from_millis(millis),
        }
    }
}

/// The deadline of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Expiry {
    /// There is no deadline yet. The time-out begins when the sweep of `Deadlines`, which checks
    /// all calls regularly, first sees this call.
    NotStarted(Generation),
    /// The deadline, in nanoseconds since the start of the node.
    At(u64),
}

impl Expiry {
    /// The latest deadline that fits.
    pub(crate) const MAX: u64 = RUNNING - 1;

    #[inline]
    pub(super) const fn from_bits(bits: u64) -> Self {
        if bits & RUNNING == 0 {
            Self::NotStarted(Generation::new(bits))
        } else {
            Self::At(bits & !RUNNING)
        }
    }

    #[inline]
    pub(super) const fn bits(self) -> u64 {
        match self {
            Self::NotStarted(generation) => generation.number(),
            Self::At(nanos) => RUNNING | nanos,
        }
    }
}
