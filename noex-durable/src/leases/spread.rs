//! Pure: `Spread`, which divides a queue of commits or loads among connections.
//!
//! Each request has a fixed cost, so a queue is only split if its parts still take some time.
//!
//! A batch gets an equal share of the items that are queued or in flight, or the first one would
//! take all callers. Only connections that the queue has or can get count for that share, so a
//! database that refuses extra connections still gets large batches.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The speed is that of the fastest recent batch, because the others may have waited for a core.
const SAMPLES_MAX: usize = 32;
const SAMPLE_AGE_MAX: Duration = Duration::from_millis(500);

/// This many samples are kept at any age, so that one stall does not split the queue.
const SAMPLES_MIN: usize = 2;

/// The kind of connection that a batch uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    Main,
    Extra,
}

/// The part of a queue that one batch may take.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Portion {
    pub(super) route: Route,
    pub(super) items_max: usize,
}

#[derive(Debug, Default)]
pub(super) struct Spread {
    /// The numbers of open batches, and of the items in all of them.
    main_batches: usize,
    extra_batches: usize,
    open_items: usize,
    /// Whether an extra connection has failed since the main one last took a batch.
    is_main_next: bool,
    samples: VecDeque<Sample>,
    /// The size of the smallest batch that is worth a request. Nothing is split until it is known.
    items_min: Option<usize>,
}

#[derive(Debug)]
struct Sample {
    items_min: usize,
    taken: Instant,
}

impl Spread {
    pub(super) const fn handle_opened(&mut self, route: Route, items: usize) {
        self.open_items += items;
        match route {
            Route::Main => {
                self.main_batches += 1;
                self.is_main_next = false;
            }
            Route::Extra => self.extra_batches += 1,
        }
    }

    pub(super) const fn handle_closed(&mut self, route: Route, items: usize) {
        self.open_items -= items;
        match route {
            Route::Main => self.main_batches -= 1,
            Route::Extra => self.extra_batches -= 1,
        }
    }

    /// Records that an extra connection has returned items to the queue. The main one takes the next
    /// batch, because only it retries until there is an outcome.
    pub(super) const fn handle_returned(&mut self) {
        self.is_main_next = true;
    }

    /// Records that a batch which was `sent` at this time has succeeded.
    pub(super) fn handle_answer(
        &mut self,
        items: usize,
        batch_time_min: Duration,
        sent: Instant,
        now: Instant,
    ) {
        let micros = (now - sent).as_micros().max(1);
        let fitting = items as u128 * batch_time_min.as_micros() / micros;
        self.samples.push_back(Sample {
            items_min: (fitting as usize).max(1),
            taken: now,
        });
        while self.samples.len() > SAMPLES_MAX
            || self.samples.len() > SAMPLES_MIN && now - self.samples[0].taken > SAMPLE_AGE_MAX
        {
            self.samples.pop_front();
        }
        self.items_min = self.samples.iter().map(|sample| sample.items_min).max();
    }

    /// Returns `true` if this many `queued` items should not wait for the main connection.
    pub(super) fn wants_extra(&self, queued: usize) -> bool {
        let is_enough = self.items_min.is_some_and(|items_min| queued >= items_min);
        is_enough && self.main_batches > 0 && !self.is_main_next
    }

    /// Returns what the next batch may take, if this many further connections are `available`.
    pub(super) fn portion(&self, route: Route, queued: usize, available: usize) -> Portion {
        let extras = self.extra_batches + usize::from(route == Route::Extra) + available;
        let mut items_max = usize::MAX;
        if let Some(items_min) = self.items_min {
            let share = (queued + self.open_items).div_ceil(1 + extras);
            let share = share.max(items_min);
            // A smaller remainder would get no connection.
            if queued >= share + items_min {
                items_max = share;
            }
        }
        Portion { route, items_max }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the state after batches of 256 items that have taken these times.
    fn after(millis: &[u64]) -> Spread {
        let mut spread = Spread::default();
        let mut sent = tokio::time::Instant::now().into_std();
        for &time in millis {
            let now = sent + Duration::from_millis(time);
            spread.handle_answer(256, Duration::from_millis(8), sent, now);
            sent = now;
        }
        spread
    }

    #[test]
    fn a_slow_queue_is_divided_equally_among_the_connections_that_it_can_get() {
        let mut spread = after(&[4, 300, 300]);
        assert!(!spread.wants_extra(260));
        assert_eq!(spread.portion(Route::Main, 260, 0).items_max, usize::MAX);
        assert_eq!(spread.portion(Route::Main, 260, 12).items_max, 20);
        spread.handle_opened(Route::Main, 20);
        assert!(spread.wants_extra(240));
        assert_eq!(spread.portion(Route::Extra, 240, 11).items_max, 20);
    }

    #[test]
    fn a_fast_queue_is_not_split_even_after_a_stall() {
        for times in [&[][..], &[4], &[4, 3_000]] {
            let mut spread = after(times);
            assert_eq!(spread.portion(Route::Main, 256, 12).items_max, usize::MAX);
            spread.handle_opened(Route::Main, 1);
            assert!(!spread.wants_extra(255));
        }
    }

    #[test]
    fn the_main_connection_takes_what_an_extra_one_has_returned() {
        let mut spread = after(&[300]);
        spread.handle_opened(Route::Main, 20);
        spread.handle_returned();
        assert!(!spread.wants_extra(240));
        spread.handle_closed(Route::Main, 20);
        spread.handle_opened(Route::Main, 20);
        assert!(spread.wants_extra(220));
    }
}
