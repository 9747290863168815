//! `Vacating`: how a queue runs empty before it moves, so that the move interrupts no attempt.
//!
//! The queue begins no job for 2.5 s, and stays if that is not enough. It refuses at once if an
//! attempt is older than that, or if it has tried within a minute, so that a queue that can't move
//! doesn't keep pausing.

use std::fmt;
use std::time::Duration;

use tokio::time::Instant;

use super::residences::Residences;

/// How long a queue begins no job in order to move for balance.
pub const VACATE_TIME: Duration = Duration::from_millis(2_500);

/// After that has failed, a busy queue does not try again for this long.
const RETRY_DELAY: Duration = Duration::from_mins(1);

/// Asks a queue to run empty.
#[expect(clippy::exhaustive_structs, reason = "noex-placement creates it")]
pub struct Vacate {
    /// How hard it tries.
    pub urgency: Urgency,
    /// Returns `true` if there is another host. Otherwise the queue leaves no attempt behind, and
    /// also waits for those that earlier queues have left.
    pub can_leave: Box<dyn Fn() -> bool + Send>,
    /// Where the attempts stay that it leaves behind.
    pub residences: Residences,
    /// Called when the queue is empty. It then stays so until it is stopped.
    pub done: Box<dyn FnOnce() + Send>,
}

/// What a queue does if it does not run empty soon.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[expect(clippy::exhaustive_enums, reason = "only noex uses it")]
pub enum Urgency {
    /// The queue stays, and continues its jobs.
    Try,
    /// The queue waits until its attempts have ended.
    Wait,
    /// Its node stops or has a share, so its attempts end after their next step. If it can, the
    /// queue moves without them.
    Leave,
}

/// ```text
///   Open ── request ──► Emptying ── no attempt is left ──► Empty
///    ▲                     │
///    └──── VACATE_TIME ────┘
/// ```
#[derive(Debug)]
pub(crate) enum Vacating {
    Open { tried: Option<Instant> },
    Emptying { request: Vacate, since: Instant },
    Empty,
}

impl Vacating {
    /// `oldest` is when the oldest running attempt has begun.
    pub(crate) fn handle_request(
        &mut self,
        request: Vacate,
        oldest: Option<Instant>,
        now: Instant,
    ) {
        let is_taken = match (&*self, oldest) {
            // A node that no longer has to give the queue away says so with a milder request.
            _ if self.is_leaving() => true,
            (Self::Emptying { request: last, .. }, _) => request.urgency >= last.urgency,
            _ if request.urgency > Urgency::Try => true,
            (Self::Open { tried }, Some(oldest)) => {
                now < oldest + VACATE_TIME && tried.is_none_or(|tried| now >= tried + RETRY_DELAY)
            }
            (Self::Open { .. }, None) | (Self::Empty, _) => true,
        };
        if is_taken {
            let since = now;
            *self = Self::Emptying { request, since };
        }
    }

    /// Must only be called when all changes of the queue are stored.
    pub(crate) fn handle_idle(&mut self, has_attempts: bool) {
        if !has_attempts
            && matches!(self, Self::Emptying { .. })
            && let Self::Emptying { request, .. } = std::mem::replace(self, Self::Empty)
        {
            (request.done)();
        }
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        if self.poll_timeout().is_some_and(|end| end <= now) {
            *self = Self::Open { tried: Some(now) };
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        match self {
            Self::Emptying { request, since } if request.urgency == Urgency::Try => {
                Some(*since + VACATE_TIME)
            }
            Self::Open { .. } | Self::Emptying { .. } | Self::Empty => None,
        }
    }

    /// Returns `true` if jobs may begin.
    pub(crate) const fn is_open(&self) -> bool {
        matches!(self, Self::Open { .. })
    }

    /// Returns `true` if the attempts must end after their next step.
    pub(crate) fn is_leaving(&self) -> bool {
        matches!(self, Self::Emptying { request, .. } if request.urgency == Urgency::Leave)
    }

    /// Returns `true` if the queue may move although it has residents.
    pub(crate) fn can_leave(&self) -> bool {
        matches!(self, Self::Emptying { request, .. } if (request.can_leave)())
    }

    /// Returns where the attempts stay, if the queue may move without them now.
    pub(crate) fn residences(&self) -> Option<Residences> {
        match self {
            Self::Emptying { request, .. } if self.is_leaving() && self.can_leave() => {
                Some(request.residences.clone())
            }
            Self::Open { .. } | Self::Emptying { .. } | Self::Empty => None,
        }
    }
}

impl fmt::Debug for Vacate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Vacate")
    }
}
