//! Pure: `Shortages`, which decides when a node warns of its memory.

use std::mem;
use std::time::{Duration, Instant};

/// A node without a limit warns from this part of its container or machine on.
const NEAR_PERCENT: usize = 85;

/// How long a node tries to get below its limit before it warns.
const ABOVE_TIME: Duration = Duration::from_secs(10);

/// The least time between two warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Shortage {
    /// The node has no limit, and is near the memory of its container or machine.
    NoLimit,
    AboveLimit,
    /// The gauge has failed.
    Unmeasured,
    /// This many calls have found no room within their time-outs.
    Refused(usize),
}

#[derive(Debug, Default)]
pub(super) struct Shortages {
    above_since: Option<Instant>,
    refused: usize,
    warned_at: Option<Instant>,
}

impl Shortages {
    /// Returns what a node without a limit must report now.
    pub(super) fn without_limit(
        &mut self,
        used: usize,
        total: usize,
        now: Instant,
    ) -> Option<Shortage> {
        if used < total / 100 * NEAR_PERCENT || !self.may_warn(now) {
            return None;
        }
        self.warned_at = Some(now);
        Some(Shortage::NoLimit)
    }

    /// Returns what a node with a limit must report now, after it has `refused` further calls.
    pub(super) fn with_limit(
        &mut self,
        is_above: bool,
        refused: usize,
        now: Instant,
    ) -> Option<Shortage> {
        self.refused += refused;
        if is_above {
            self.above_since.get_or_insert(now);
        } else {
            self.above_since = None;
        }

        let stays_above = self.above_since.is_some_and(|at| now >= at + ABOVE_TIME);
        if !self.may_warn(now) || (self.refused == 0 && !stays_above) {
            return None;
        }
        self.warned_at = Some(now);
        match mem::take(&mut self.refused) {
            0 => Some(Shortage::AboveLimit),
            calls => Some(Shortage::Refused(calls)),
        }
    }

    /// Returns what a node with a limit must report now, after its gauge has failed.
    pub(super) fn unmeasured(&mut self, now: Instant) -> Option<Shortage> {
        if !self.may_warn(now) {
            return None;
        }
        self.warned_at = Some(now);
        Some(Shortage::Unmeasured)
    }

    fn may_warn(&self, now: Instant) -> bool {
        self.warned_at.is_none_or(|at| now >= at + WARNING_INTERVAL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::now;

    /// Returns the seconds of a minute in which `look` reports something.
    fn seconds(mut look: impl FnMut(u64, Instant) -> Option<Shortage>) -> Vec<u64> {
        let began = now();
        let mut reports = |second| look(second, began + Duration::from_secs(second)).is_some();
        (0..60).filter(|second| reports(*second)).collect()
    }

    #[test]
    fn a_node_without_a_limit_warns_near_its_total_twice_a_minute() {
        let mut shortages = Shortages::default();
        let warned = seconds(|second, now| shortages.without_limit(80 + second as usize, 100, now));
        assert_eq!(warned, [5, 35]);
    }

    #[test]
    fn a_node_with_a_limit_warns_if_it_stays_above_it_or_refuses_calls() {
        let mut shortages = Shortages::default();
        let warned = seconds(|second, now| shortages.with_limit(second != 9, 0, now));
        assert_eq!(warned, [20, 50]);

        let mut shortages = Shortages::default();
        let refused = |second| usize::from(second == 3 || second == 4);
        let warned = seconds(|second, now| shortages.with_limit(false, refused(second), now));
        assert_eq!(warned, [3, 33]);
    }
}
