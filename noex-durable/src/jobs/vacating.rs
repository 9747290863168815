//! `Vacating`: how a queue runs empty before it moves, so that the move interrupts no attempt.

use std::fmt;
use std::time::Duration;

use tokio::time::Instant;

/// How long a queue begins no job in order to move for balance.
pub const VACATE_TIME: Duration = Duration::from_millis(2_500);

/// After that has failed, a busy queue does not try again for this long.
const RETRY_DELAY: Duration = Duration::from_mins(1);

/// Asks a queue to run empty.
#[expect(clippy::exhaustive_structs, reason = "noex-placement creates it")]
pub struct Vacate {
    /// Whether the node stops. The queue then never begins a job again, and its attempts end after
    /// their next step. Otherwise it goes on if it does not run empty soon.
    pub is_final: bool,
    /// Called when the queue is empty. It then stays so until it is stopped.
    pub done: Box<dyn FnOnce() + Send>,
}

/// ```text
///   Open ── request ──► Emptying ── no attempt is left ──► Empty
///    ▲                     │
///    └──── VACATE_TIME ────┘
/// ```
#[derive(Debug)]
pub(super) enum Vacating {
    Open { tried: Option<Instant> },
    Emptying { request: Vacate, since: Instant },
    Empty,
}

impl Vacating {
    /// `oldest` is when the oldest running attempt has begun.
    pub(super) fn handle_request(
        &mut self,
        request: Vacate,
        oldest: Option<Instant>,
        now: Instant,
    ) {
        let is_taken = match (&*self, oldest) {
            _ if request.is_final => true,
            (Self::Emptying { .. }, _) => false,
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
    pub(super) fn handle_idle(&mut self, has_attempts: bool) {
        if !has_attempts
            && matches!(self, Self::Emptying { .. })
            && let Self::Emptying { request, .. } = std::mem::replace(self, Self::Empty)
        {
            (request.done)();
        }
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        if self.poll_timeout().is_some_and(|end| end <= now) {
            *self = Self::Open { tried: Some(now) };
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        match self {
            Self::Emptying { request, since } if !request.is_final => Some(*since + VACATE_TIME),
            Self::Open { .. } | Self::Emptying { .. } | Self::Empty => None,
        }
    }

    /// Returns `true` if jobs may begin.
    pub(super) const fn is_open(&self) -> bool {
        matches!(self, Self::Open { .. })
    }

    /// Returns `true` if the attempts must end after their next step.
    pub(super) const fn is_final(&self) -> bool {
        matches!(self, Self::Emptying { request, .. } if request.is_final)
    }
}

impl fmt::Debug for Vacate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Vacate")
    }
}
