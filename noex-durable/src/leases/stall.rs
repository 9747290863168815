//! Pure: `Stall`, which decides whether failing reads or writes are a problem of this node only.
//!
//! A node gives up its lease only if another node has written both before and after one of its own
//! failures. So an outage of the whole store ends no server, however long it lasts.

use std::time::{Duration, Instant};

/// How long a node may take to recover after another node has written.
const RECOVERY_TIME: Duration = Duration::from_secs(3);

/// The state of a node's reads, or of its writes.
///
/// ```text
///   Working ── failure ──► Failing ── another node wrote ──► Behind ── later failure ──► Alone
///   any state ── success ──► Working
/// ```
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Stall {
    #[default]
    Working,
    Failing,
    Behind {
        since: Instant,
    },
    Alone,
}

impl Stall {
    pub(crate) const fn handle_success(&mut self) {
        *self = Self::Working;
    }

    /// Records that a request that was `sent` at this time has failed.
    pub(crate) fn handle_failure(&mut self, sent: Instant) {
        *self = match *self {
            Self::Working => Self::Failing,
            Self::Behind { since } if sent >= since + RECOVERY_TIME => Self::Alone,
            Self::Failing | Self::Behind { .. } | Self::Alone => *self,
        };
    }

    /// Records that another node has just read and written. Returns `true` if this node should give
    /// up its lease.
    pub(crate) fn handle_other_wrote(&mut self, now: Instant) -> bool {
        if *self == Self::Failing {
            *self = Self::Behind { since: now };
        }
        *self == Self::Alone
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a stall in which another node has written after the first failure, and a clock.
    fn behind() -> (Stall, impl Fn(u64) -> Instant) {
        let mut stall = Stall::default();
        let start = tokio::time::Instant::now().into_std();
        let at = move |seconds| start + Duration::from_secs(seconds);
        (0..100).for_each(|second| stall.handle_failure(at(second)));
        assert!(!stall.handle_other_wrote(at(100)));
        (stall, at)
    }

    #[test]
    fn a_node_gives_up_if_it_fails_between_two_writes_of_another() {
        let (mut stall, at) = behind();
        stall.handle_failure(at(103));
        assert!(stall.handle_other_wrote(at(104)));
    }

    #[test]
    fn a_request_from_the_time_of_an_outage_does_not_count() {
        let (mut stall, at) = behind();
        stall.handle_failure(at(102));
        assert!(!stall.handle_other_wrote(at(110)));
    }

    #[test]
    fn a_success_starts_over() {
        let (mut stall, at) = behind();
        stall.handle_failure(at(103));
        stall.handle_success();
        stall.handle_failure(at(104));
        assert!(!stall.handle_other_wrote(at(105)));
    }
}
