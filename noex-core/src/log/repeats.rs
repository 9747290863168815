//! Pure: `Repeats` folds the repetitions of a log line into a later line with a count.

use std::time::Duration;

use super::cause::Cause;
use super::line::Line;
use crate::sorted::SortedMap;

/// The time from the first line of a cause to the first line with a count.
const FIRST_INTERVAL: Duration = Duration::from_secs(10);

/// The time between later lines of a cause.
const INTERVAL: Duration = Duration::from_mins(1);

/// How many causes of one subject get their own lines at a time. All others share one.
const TEXTS_MAX: usize = 8;

/// How many subjects of one site get their own lines at a time. All others share one.
const SUBJECTS_MAX: usize = 64;

/// The causes that were logged recently. Times are the uptime of the node.
#[derive(Debug, Default)]
pub(crate) struct Repeats {
    recent: SortedMap<Cause, Recent>,
    /// No cause is due before this time.
    earliest_due: Duration,
    /// A site that is known to have [`SUBJECTS_MAX`] subjects.
    full_site: Option<usize>,
    /// Whether a task waits to log the repetitions.
    pub(super) has_task: bool,
}

#[derive(Debug)]
struct Recent {
    /// When the repetitions are logged. If there are none, the cause is forgotten.
    due: Duration,
    repetitions: Option<Line>,
}

impl Repeats {
    /// Returns `line` if it must be logged now.
    pub(super) fn add(&mut self, cause: Cause, mut line: Line, now: Duration) -> Option<Line> {
        if now >= self.earliest_due {
            self.forget_quiet(now);
        }
        let cause = self.within_limits(cause);
        line.has_mixed_causes = cause.text.is_none();
        if let Some(recent) = self.recent.get_mut(&cause) {
            recent.repetitions = Some(line.fold(recent.repetitions.as_ref()));
            return None;
        }
        let recent = Recent {
            due: now + FIRST_INTERVAL,
            repetitions: None,
        };
        self.earliest_due = self.earliest_due.min(recent.due);
        self.recent.insert(cause, recent);
        Some(line)
    }

    /// Returns the lines with a count that must be logged now.
    pub(super) fn take_due(&mut self, now: Duration) -> Vec<Line> {
        let mut lines = Vec::new();
        for recent in self.recent.values_mut() {
            if recent.due <= now
                && let Some(line) = recent.repetitions.take()
            {
                recent.due = now + INTERVAL;
                lines.push(line);
            }
        }
        lines
    }

    /// Returns all lines with a count, and forgets all causes.
    pub(super) fn take_all(&mut self) -> Vec<Line> {
        self.full_site = None;
        let recent = std::mem::take(&mut self.recent).into_values();
        recent.filter_map(|recent| recent.repetitions).collect()
    }

    pub(super) fn has_repetitions(&self) -> bool {
        self.recent
            .values()
            .any(|recent| recent.repetitions.is_some())
    }

    fn within_limits(&mut self, cause: Cause) -> Cause {
        if self.recent.contains_key(&cause) {
            return cause;
        }

        let first = Cause {
            text: None,
            ..cause
        };
        let texts = self
            .recent
            .range(first..)
            .take_while(|(known, _)| known.site == cause.site && known.subject == cause.subject)
            .count();
        let (subject, text) = match texts {
            0 if self.is_full(cause.site) => (None, None),
            TEXTS_MAX.. => (cause.subject, None),
            _ => (cause.subject, cause.text),
        };
        Cause {
            subject,
            text,
            ..cause
        }
    }

    /// Returns `true` if `site` has no room for another subject.
    fn is_full(&mut self, site: usize) -> bool {
        if self.full_site == Some(site) {
            return true;
        }
        let of_site = self.recent.keys().filter(|known| known.site == site);
        let mut subjects: Vec<_> = of_site.map(|known| known.subject).collect();
        subjects.dedup();
        let is_full = subjects.len() >= SUBJECTS_MAX;
        if is_full {
            self.full_site = Some(site);
        }
        is_full
    }

    /// Forgets the causes that are due, and have no repetitions.
    fn forget_quiet(&mut self, now: Duration) {
        self.recent
            .retain(|_, recent| recent.repetitions.is_some() || now < recent.due);
        let dues = self.recent.values().map(|recent| recent.due);
        self.earliest_due = dues.min().unwrap_or(Duration::MAX);
        self.full_site = None;
    }
}
