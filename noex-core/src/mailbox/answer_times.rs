//! Pure: `AnswerTimes`, how long the latest calls took from their start to their reply.
//!
//! The estimate is the upper quartile of the last 16 calls, and zero before the third. With a lower
//! one, the slow calls among many fast ones would all be late, and the maximum would follow each
//! hiccup.

use std::collections::VecDeque;
use std::time::Duration;

/// How many calls or messages an estimate rests on, once there were so many.
pub(super) const SAMPLES: usize = 16;

/// With fewer answers, a single slow one would decide.
const ANSWERS_MIN: usize = 3;

/// The latest measurements. The estimates are zero until there are enough.
#[derive(Debug, Default)]
pub(super) struct AnswerTimes {
    latest: VecDeque<Duration>,
    usual: Duration,
    fastest: Duration,
}

impl AnswerTimes {
    pub(super) fn add(&mut self, time: Duration) {
        if self.latest.len() == SAMPLES {
            self.latest.pop_front();
        }
        self.latest.push_back(time);

        if self.latest.len() >= ANSWERS_MIN {
            let mut times = Vec::from_iter(self.latest.iter().copied());
            times.sort_unstable();
            self.usual = times[(times.len() - 1) * 3 / 4];
            self.fastest = times[0];
        }
    }

    /// Returns a time within which three of four calls were answered.
    pub(super) const fn usual(&self) -> Duration {
        self.usual
    }

    pub(super) const fn fastest(&self) -> Duration {
        self.fastest
    }
}
