//! Pure: `Detector` decides when to check for deadlocks, and which ones are real.
//!
//! Calls begin and end during a check, so a cycle that is found may never have existed. It is
//! confirmed if the same calls still form it in a second check, at least `AGE` later. This proves
//! that all of these calls were waiting at the same time, and that none of them could end. There is
//! no check unless new calls have begun.
//!
//! After one of its calls has failed, a deadlock often forms again at once: the caller takes its next
//! message and makes the same call, or a stopping parent calls its next child. A cycle through one of
//! the same processes is confirmed after `SOON`, so that these waits don't add up to a timeout.

use std::time::{Duration, Instant};

use super::cycles::{self, Cycle, Edge};

/// How long after a new call the next deadlock check runs. Also the minimum time between two
/// checks.
pub(super) const AGE: Duration = Duration::from_millis(100);

/// The time between two checks, while a deadlock may form again.
const SOON: Duration = Duration::from_millis(5);

/// Limits the cost of checks: they use at most `1 / SHARE` of the elapsed time.
const SHARE: u32 = 50;

#[derive(Debug)]
pub(super) struct Detector<C> {
    /// With the time at which each was first found.
    suspected: Vec<(Cycle<C>, Instant)>,
    /// Confirmed deadlocks that still exist. Each one is reported once.
    believed: Vec<Cycle<C>>,
    next: Option<Instant>,
    /// The earliest time of the next check.
    not_before: Option<Instant>,
    /// The pause that keeps the last check within its share of the time.
    pause_min: Duration,
    /// The calls of the last deadlock in which one has failed, and until when it may form again.
    broken: Option<(Cycle<C>, Instant)>,
}

impl<C: Copy + Ord> Detector<C> {
    pub(super) const fn new() -> Self {
        Self {
            suspected: Vec::new(),
            believed: Vec::new(),
            next: None,
            not_before: None,
            pause_min: Duration::ZERO,
            broken: None,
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
        self.broken.take_if(|(_, until)| now >= *until);

        let earlier = std::mem::take(&mut self.suspected);
        let mut confirmed = Vec::new();
        for cycle in found {
            if self.believed.contains(&cycle) {
                continue;
            }
            match earlier.iter().find(|(other, _)| *other == cycle) {
                Some((_, since)) if now >= *since + AGE || self.forms_again(&cycle) => {
                    confirmed.push(cycle);
                }
                Some((_, since)) => self.suspected.push((cycle, *since)),
                None => self.suspected.push((cycle, now)),
            }
        }
        self.believed.extend(confirmed.iter().cloned());

        self.pause_min = took.saturating_mul(SHARE);
        self.schedule(now);
        confirmed
    }

    /// Records that a call of this confirmed deadlock has been made to fail. With its report, the
    /// check has lasted for `took`.
    pub(super) fn handle_broken(&mut self, cycle: Cycle<C>, now: Instant, took: Duration) {
        // A slow report only takes the haste away.
        self.pause_min = self.pause_min.max(AGE.min(took.saturating_mul(SHARE)));
        self.broken = Some((cycle, now + AGE));
        self.schedule(now);
    }

    /// When the next check is due.
    pub(super) const fn poll_timeout(&self) -> Option<Instant> {
        self.next
    }

    fn forms_again(&self, cycle: &Cycle<C>) -> bool {
        let Some((earlier, _)) = &self.broken else {
            return false;
        };
        let was_caller = |caller| earlier.iter().any(|edge| edge.caller == caller);
        cycle.iter().any(|edge| was_caller(edge.caller))
    }

    /// Sets the time of the check after that at `now`.
    fn schedule(&mut self, now: Instant) {
        let pause = if self.broken.is_some() { SOON } else { AGE };
        let at = now + pause.max(self.pause_min);
        self.not_before = Some(at);
        self.next = if self.suspected.is_empty() && self.broken.is_none() {
            None
        } else {
            Some(at)
        };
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
    fn only_a_broken_deadlock_that_forms_again_is_confirmed_sooner() {
        let mut detector = Detector::new();
        let now = begin();
        detector.handle_broken(cycle(2), now, Duration::ZERO);
        assert_eq!(detector.poll_timeout(), Some(now + SOON));

        let edge = |call, caller, callee| Edge {
            call,
            caller,
            callee,
        };
        let both = [cycle(3), vec![edge(7, 7, 8), edge(8, 8, 7)]].concat();
        assert!(check(&mut detector, both.clone(), now + SOON).is_empty());
        assert_eq!(check(&mut detector, both, now + 2 * SOON), [cycle(3)]);
        check(&mut detector, Vec::new(), now + AGE);
        assert_eq!(detector.poll_timeout(), None);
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
