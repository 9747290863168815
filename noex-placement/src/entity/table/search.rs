//! Pure: `Search`, the state of a table's search for an idle entity that makes room.
//!
//! This is the CLOCK algorithm with a counter. A *hand* passes all entities in a circle. Each
//! message raises the counter of its entity, and the hand lowers it. The first idle entity whose
//! counter is zero stops. The message that starts an entity does not count, so keys that are used
//! once displace each other, and not the popular ones.

use std::time::{Duration, Instant};

/// The pause after a search that has found nothing.
const PAUSE: Duration = Duration::from_millis(10);

/// How long entities that tick are spared while the others are busy.
const PATIENCE: Duration = Duration::from_millis(500);

/// The position of the hand: a slot, and the number of a process in it.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Hand {
    pub(crate) slot: u16,
    pub(crate) number: usize,
}

/// Which entities a search may stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    WithoutTickers,
    WithTickers,
}

#[derive(Debug, Default)]
pub(crate) struct Search {
    pub(crate) hand: Hand,
    /// The latest run of searches without tickers that have found nothing. Successes in between don't
    /// end it: a few entities that are idle now and then would keep the tickers from making room.
    failures: Option<Failures>,
    /// When a search with tickers has last found nothing.
    tickers_failed_at: Option<Instant>,
}

#[derive(Debug, Clone, Copy)]
struct Failures {
    first: Instant,
    last: Instant,
    /// Whether the last search has seen a busy entity that it would have stopped otherwise.
    has_busy: bool,
}

impl Search {
    pub(crate) fn failed(&mut self, scope: Scope, has_busy: bool, now: Instant) {
        if scope == Scope::WithTickers {
            self.tickers_failed_at = Some(now);
            return;
        }
        let first = match self.failures {
            Some(failures) if now < failures.last + PATIENCE => failures.first,
            Some(_) | None => now,
        };
        self.failures = Some(Failures {
            first,
            last: now,
            has_busy,
        });
    }

    pub(crate) fn is_paused(&self, scope: Scope, now: Instant) -> bool {
        let failed_at = match scope {
            Scope::WithoutTickers => self.failures.map(|failures| failures.last),
            Scope::WithTickers => self.tickers_failed_at,
        };
        failed_at.is_some_and(|at| now < at + PAUSE)
    }

    /// Returns `true` if no other entity is expected to become idle.
    pub(crate) fn has_only_tickers(&self) -> bool {
        self.failures.is_some_and(|failures| {
            !failures.has_busy || failures.last >= failures.first + PATIENCE
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::now;

    #[test]
    fn tickers_are_spared_for_a_while_if_other_entities_are_only_busy() {
        let began = now();
        let mut search = Search::default();
        let mut fail = |millis, has_busy| {
            let now = began + Duration::from_millis(millis);
            search.failed(Scope::WithoutTickers, has_busy, now);
            search.has_only_tickers()
        };
        let verdicts = [0, 300, 600, 5_000].map(|millis| fail(millis, true));
        assert_eq!(verdicts, [false, false, true, false]);
        assert!(fail(5_010, false));
    }
}
