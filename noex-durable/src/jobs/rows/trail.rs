//! Pure: `Trail`, the times of the attempts and steps of a job, for its summary.
//!
//! It is only written with the row of its job, so a crash can lose the times of a series' last
//! minute.

use serde::{Deserialize, Serialize};

use crate::backend::StoredTime;

/// A trail has the first attempts of its job, and the last ones.
const FIRST_ATTEMPTS: usize = 10;
const ATTEMPTS_MAX: usize = 32;

/// It has this many of the last steps, with this much of their names.
const STEPS_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 100;

/// It is only stored if the job has failed, or its function has `keep`. So other jobs pay nothing.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Trail {
    #[serde(rename = "kept")]
    pub(crate) is_kept: bool,
    /// When the running attempt has begun.
    pub(crate) began: Option<StoredTime>,
    pub(crate) failures: u32,
    pub(crate) attempts: Vec<Span>,
    /// Only a function with `keep` has these two.
    pub(crate) steps: Vec<Span>,
    pub(crate) first_error: Option<String>,
}

/// The name of a step or the end of an attempt, when it has begun, and when it has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Span(
    pub(crate) String,
    pub(crate) StoredTime,
    pub(crate) StoredTime,
);

/// How an attempt has ended.
#[derive(Debug, Clone, Copy)]
pub(crate) enum End<'a> {
    Done,
    Failed(&'a str),
    Crashed,
    Interrupted,
}

impl Trail {
    pub(crate) const fn is_plain(&self) -> bool {
        !self.is_kept && self.failures == 0
    }

    pub(crate) fn add_step(&mut self, name: &str, began: StoredTime, now: StoredTime) {
        if !self.is_kept {
            return;
        }
        if self.steps.len() >= STEPS_MAX {
            self.steps.remove(0);
        }
        let name = name[..name.floor_char_boundary(NAME_BYTES_MAX)].replace('\0', " ");
        self.steps.push(Span(name, began, now));
    }

    /// If the beginning of the attempt is not stored, it counts from its `last_sign` of life.
    pub(crate) fn end_attempt(&mut self, end: End<'_>, last_sign: StoredTime, now: StoredTime) {
        let began = self.began.take().unwrap_or(last_sign);
        let (word, is_failure) = match end {
            End::Done => ("done", false),
            End::Failed(_) => ("failed", true),
            End::Crashed => ("crashed", true),
            End::Interrupted => ("interrupted", false),
        };
        self.failures = self.failures.saturating_add(is_failure.into());
        if self.is_plain() {
            return;
        }

        if let End::Failed(cause) = end
            && self.is_kept
        {
            self.first_error.get_or_insert_with(|| cause.into());
        }
        if self.attempts.len() >= ATTEMPTS_MAX {
            self.attempts.remove(FIRST_ATTEMPTS);
        }
        self.attempts.push(Span(word.into(), began, now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_trail_has_the_first_and_the_last_attempts_and_the_last_steps() {
        let mut trail = Trail {
            is_kept: true,
            ..Trail::default()
        };
        for time in (0..1_000).map(StoredTime::from_millis) {
            trail.add_step(&"ä".repeat(500), time, time);
            trail.end_attempt(End::Failed(&time.to_string()), time, time);
        }
        let times = |spans: &[Span]| Vec::from_iter(spans.iter().map(|span| span.1.as_millis()));
        assert_eq!(
            times(&trail.attempts),
            Vec::from_iter((0..10).chain(978..1_000))
        );
        assert_eq!(times(&trail.steps), Vec::from_iter(900..1_000));
        assert_eq!((trail.failures, trail.steps[0].0.len()), (1_000, 100));
        assert_eq!(trail.first_error.as_deref(), Some("0"));
    }
}
