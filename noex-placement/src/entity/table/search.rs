//! Pure: `Search`, the state of a table's search for an idle entity that makes room.
//!
//! This is the CLOCK algorithm with a counter. A *hand* passes all entities in a circle. Each
//! message raises the counter of its entity, and the hand lowers it. The first idle entity whose
//! counter is zero stops. The message that starts an entity does not count, so keys that are used
//! once displace each other, and not the popular ones.
//!
//! The *scope* of a search is the most [`OwnWork`] that it may end. A wider scope is only tried when
//! the narrower ones are exhausted.
//!
//! The counter has two bits. With one, a crawler would move the hand so fast that popular keys are
//! often found unused.

use std::time::{Duration, Instant};

use noex_gen_server::durable::OwnWork;

/// The pause after a search that has found nothing. Such a search has visited each entity.
const PAUSE_PER_ENTITY: Duration = Duration::from_micros(2);
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// How long the entities of a wider scope are spared while the others are busy.
const PATIENCE: Duration = Duration::from_millis(500);

/// The position of the hand: a slot, and the number of a process in it.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Hand {
    pub(crate) slot: u16,
    pub(crate) number: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Search {
    pub(crate) hand: Hand,
    /// For each scope, the latest run of searches that have found nothing. Successes in between don't
    /// end it: a few entities that are idle now and then would keep the others from making room.
    failures: [Option<Failures>; OwnWork::ALL.len()],
}

#[derive(Debug, Clone, Copy)]
struct Failures {
    first: Instant,
    last: Instant,
    /// Whether the last search has seen a busy entity that it would have stopped otherwise.
    has_busy: bool,
}

impl Search {
    pub(crate) fn failed(&mut self, scope: OwnWork, has_busy: bool, now: Instant) {
        let first = match self.failures[scope as usize] {
            Some(failures) if now < failures.last + PATIENCE => failures.first,
            Some(_) | None => now,
        };
        self.failures[scope as usize] = Some(Failures {
            first,
            last: now,
            has_busy,
        });
    }

    pub(crate) fn is_paused(&self, scope: OwnWork, entities: usize, now: Instant) -> bool {
        let pause = PAUSE_PER_ENTITY.mul_f64(entities as f64);
        let pause = pause.clamp(PAUSE_MIN, PAUSE_MAX);
        self.failures[scope as usize].is_some_and(|failures| now < failures.last + pause)
    }

    /// Returns `true` if no entity in this scope is expected to become idle.
    pub(crate) fn is_exhausted(&self, scope: OwnWork) -> bool {
        self.failures[scope as usize].is_some_and(|failures| {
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
            search.failed(OwnWork::None, has_busy, now);
            search.is_exhausted(OwnWork::None)
        };
        let verdicts = [0, 300, 600, 5_000].map(|millis| fail(millis, true));
        assert_eq!(verdicts, [false, false, true, false]);
        assert!(fail(5_010, false));
    }
}
