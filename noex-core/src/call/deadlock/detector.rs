//! Pure: `Detector` decides when to check for deadlocks, and which ones are real.
//!
//! Calls begin and end during a check, so a cycle that is found may never have existed. It is
//! confirmed if the same calls still form it in a second check, at least `AGE` later. This proves
//! that all of these calls were waiting at the same time, and that none of them could end. There is
//! no check unless new calls have begun.

use std::time::{Duration, Instant};

use super::cycles::{self, Cycle, Edge};

/// How long after a new call the next deadlock check runs. Also the minimum time between two
/// checks.
pub(super) const AGE: Duration = Duration::from_millis(100);

/// Limits the cost of checks: they use at most `1 / SHARE` of the elapsed time.
const SHARE: u32 = 50;

#[derive(Debug)]
pub(super) struct Detector<C> {
    suspected: Vec<Cycle<C>>,
    /// Confirmed deadlocks that still exist. Each one is reported once.
    believed: Vec<Cycle<C>>,
    next: Option<Instant>,
    /// The earliest time of the next check.
    not_before: Option<Instant>,
}

impl<C: Copy + Ord> Detector<C> {
    pub(super) const fn new() -> Self {
        Self {
            suspected: Vec::new(),
            believed: Vec::new(),
            next: None,
            not_before: None,
        }
    }

    /// Schedules a check, because new calls have begun.
    pub(super) fn handle_calls(&mut self, now: Instant) {
        let mut next = self.next.unwrap_or(now + AGE);
        if let Some(not_before) = self.not_before {
            next = next.max(not_before);
        }
        self.next = Some(next);
    }

    /// Handles the result of a check that began at `now` and lasted for `took`. `edges` are all
    /// waiting calls. Returns the deadlocks that this check has confirmed.
    pub(super) fn handle_edges(
        &mut self,
        edges: Vec<Edge<C>>,
        now: Instant,
        took: Duration,
    ) -> Vec<Cycle<C>> {
        let found = cycles::find(edges);
        self.believed.retain(|cycle| found.contains(cycle));
        let is_new = |cycle: &Cycle<C>| !self.believed.contains(cycle);
        let (confirmed, suspected): (Vec<_>, Vec<_>) = found
            .into_iter()
            .filter(is_new)
            .partition(|cycle| self.suspected.contains(cycle));
        self.believed.extend(confirmed.iter().cloned());
        let pause = AGE.max(took.saturating_mul(SHARE));
        self.not_before = Some(now + pause);
        self.next = if suspected.is_empty() {
            None
        } else {
            Some(now + pause)
        };
        self.suspected = suspected;
        confirmed
    }

    /// When the next check is due.
    pub(super) const fn poll_timeout(&self) -> Option<Instant> {
        self.next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn begin() -> Instant {
        tokio::time::Instant::now().into_std()
    }

    /// Returns a cycle: the processes 1 and 2 call each other. The second call has the number
    /// `second`.
    fn cycle(second: u32) -> Vec<Edge<u32>> {
        let edge = |call, caller, callee| Edge {
            call,
            caller,
            callee,
        };
        vec![edge(1, 1, 2), edge(second, 2, 1)]
    }

    fn check(detector: &mut Detector<u32>, edges: Vec<Edge<u32>>, now: Instant) -> Vec<Cycle<u32>> {
        detector.handle_edges(edges, now, Duration::ZERO)
    }

    #[test]
    fn a_cycle_that_is_found_twice_is_reported_once() {
        let mut detector = Detector::new();
        let mut now = begin();
        assert_eq!(detector.poll_timeout(), None);
        detector.handle_calls(now);
        now += AGE;
        assert_eq!(detector.poll_timeout(), Some(now));
        assert!(check(&mut detector, cycle(2), now).is_empty());
        now += AGE;
        assert_eq!(detector.poll_timeout(), Some(now), "a second check is due");
        assert_eq!(check(&mut detector, cycle(2), now), [cycle(2)]);
        assert_eq!(detector.poll_timeout(), None);
        assert!(check(&mut detector, cycle(2), now + AGE).is_empty());
        assert_eq!(detector.poll_timeout(), None, "nothing is left to confirm");
    }

    #[test]
    fn other_calls_of_the_same_processes_are_another_cycle() {
        let mut detector = Detector::new();
        let now = begin();
        assert!(check(&mut detector, cycle(2), now).is_empty());
        assert!(check(&mut detector, cycle(3), now + AGE).is_empty());
        assert_eq!(check(&mut detector, cycle(3), now + 2 * AGE), [cycle(3)]);
    }

    #[test]
    fn a_cycle_that_disappeared_is_suspected_again() {
        let mut detector = Detector::new();
        let now = begin();
        check(&mut detector, cycle(2), now);
        check(&mut detector, Vec::new(), now + AGE);
        assert!(check(&mut detector, cycle(2), now + 2 * AGE).is_empty());
    }

    #[test]
    fn slow_checks_are_rare() {
        let mut detector = Detector::<u32>::new();
        let now = begin();
        detector.handle_edges(Vec::new(), now, AGE);
        assert_eq!(detector.poll_timeout(), None);
        detector.handle_calls(now + AGE);
        detector.handle_calls(now + 2 * AGE);
        assert_eq!(detector.poll_timeout(), Some(now + SHARE * AGE));
    }
}
