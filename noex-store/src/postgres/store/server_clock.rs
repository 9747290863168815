//! Pure: `ServerClock`, the time of the database between two of its answers.

use std::time::{Duration, Instant};

/// An answer that has taken longer says too little about the time, and does not replace another.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

/// Continues the last time that the database has reported with the monotonic clock.
#[derive(Debug, Default)]
pub(super) struct ServerClock(Option<Reading>);

#[derive(Debug)]
struct Reading {
    time: Duration,
    received: Instant,
}

impl ServerClock {
    /// Records the `time` in the answer to a request that has taken `round_trip`.
    pub(super) fn handle_answer(&mut self, time: Duration, round_trip: Duration, now: Instant) {
        // A later time is right however old the answer is.
        let is_later = self.time(now).is_none_or(|known| known < time);
        if is_later || round_trip <= ROUND_TRIP_MAX {
            self.0 = Some(Reading {
                time,
                received: now,
            });
        }
    }

    /// Returns the time since 1970. It is behind by the delay of an answer, and never ahead.
    pub(super) fn time(&self, now: Instant) -> Option<Duration> {
        let reading = self.0.as_ref()?;
        Some(reading.time + now.saturating_duration_since(reading.received))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_prompt_answer_sets_the_clock_back() {
        let secs = Duration::from_secs;
        let began = tokio::time::Instant::now().into_std();
        let mut clock = ServerClock::default();
        assert_eq!(clock.time(began), None);
        clock.handle_answer(secs(100), secs(5), began);
        let later = began + secs(60);
        clock.handle_answer(secs(101), secs(59), later);
        assert_eq!(clock.time(later), Some(secs(160)));
        clock.handle_answer(secs(50), secs(0), later);
        assert_eq!(clock.time(later + secs(1)), Some(secs(51)));
    }
}
