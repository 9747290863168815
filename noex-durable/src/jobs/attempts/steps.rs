//! Pure: `Steps`, what an attempt knows about its steps, and which of them may begin.

use std::time::Duration;

use bytes::Bytes;
use noex_core::sorted::{SortedMap, SortedSet};
use noex_gen_server::durable::JobOptions;

use crate::backend::auxiliary::VALUE_BYTES_MAX;
use crate::jobs::Failure;
use crate::jobs::rows::{LostStep, Step, StepNames, other_names, size_of_steps};

/// The limits for all steps of a job.
const COUNT_MAX: usize = 100_000;
const TOTAL_BYTES_MAX: usize = 64 << 20;

/// Numbers the steps of one attempt.
pub(super) type Number = usize;

#[derive(Debug, Default)]
pub(super) struct Steps {
    /// The values from earlier attempts.
    stored: SortedMap<String, Bytes>,
    /// See [`JobOptions::renamed_steps`].
    renamed: &'static [(&'static str, &'static str)],
    lost: Option<LostStep>,
    /// The names that this attempt has used.
    used: SortedSet<String>,
    /// The steps that have begun, and are neither stored nor dropped, and have not failed.
    open: SortedMap<Number, String>,
    /// A failed step waits for the other steps. This lists the steps that enclose it, once for each
    /// waiting step.
    enclosing: Vec<Number>,
    /// The number and the size of the steps of all attempts.
    count: usize,
    size: usize,
    /// Why no other step begins.
    barrier: Option<Failure>,
    /// A failure that the function can't ignore.
    fault: Option<Failure>,
    /// Whether the node stops, so that the next step belongs to another attempt.
    is_leaving: bool,
    /// Whether the function has asked for that step.
    has_left: bool,
}

/// What becomes of a step that the function asks for.
#[derive(Debug)]
pub(super) enum Start {
    /// An earlier attempt has stored this value.
    Stored(Bytes),
    Open(Number),
    /// The attempt ends before it.
    Leave,
    /// It may be a finished step under another name. The job waits with this cause.
    Refused(String),
}

impl Steps {
    /// Takes the steps of earlier attempts, and the `names` in the row of the job.
    pub(super) fn load(&mut self, steps: &[Step], names: &StepNames, options: &JobOptions) {
        self.renamed = options.renamed_steps;
        self.lost = names.lost_step(options, steps);
        self.count += steps.len();
        self.size += size_of_steps(steps);
        self.stored.extend(steps.iter().cloned());
    }

    /// A step `is_enclosed` if it is a part of the work of another one.
    pub(super) fn begin(&mut self, name: &str, is_enclosed: bool) -> Result<Start, Failure> {
        if let Some(barrier) = &self.barrier {
            return Err(barrier.clone());
        }
        if !self.used.insert(name.into()) {
            let cause = "this attempt has used its name before; number the steps of a loop";
            return Err(self.fail(Failure::from(cause).in_step(name)));
        }

        if let Some(value) = self.take_stored(name) {
            return Ok(Start::Stored(value));
        }
        if self.is_leaving && !is_enclosed {
            self.has_left = true;
            return Ok(Start::Leave);
        }
        if let Some(cause) = self.lost.as_ref().and_then(|lost| lost.refusal(name)) {
            return Ok(Start::Refused(cause));
        }
        let number = self.used.len();
        self.open.insert(number, name.into());
        Ok(Start::Open(number))
    }

    /// Counts a step that is about to be stored. Fails with the limit that it exceeds.
    pub(super) fn count(&mut self, name: &str, value: &Bytes) -> Result<(), String> {
        let size = name.len() + value.len();
        self.count += 1;
        self.size += size;

        if size > VALUE_BYTES_MAX {
            Err(format!(
                "{size} bytes are over the limit of {VALUE_BYTES_MAX}"
            ))
        } else if self.size > TOTAL_BYTES_MAX {
            Err(format!(
                "the steps of a job can have {TOTAL_BYTES_MAX} bytes together"
            ))
        } else if self.count > COUNT_MAX {
            Err(format!("a job can have {COUNT_MAX} steps"))
        } else {
            Ok(())
        }
    }

    pub(super) fn close(&mut self, number: Number) {
        self.open.remove(&number);
    }

    /// Records that a step within the `enclosing` ones begins to wait for the others.
    pub(super) fn begin_wait(&mut self, enclosing: &[Number]) {
        self.enclosing.extend(enclosing);
    }

    pub(super) fn end_wait(&mut self, enclosing: &[Number]) {
        for number in enclosing {
            if let Some(index) = self.enclosing.iter().position(|known| known == number) {
                self.enclosing.swap_remove(index);
            }
        }
    }

    /// Lets no other step begin.
    pub(super) fn bar(&mut self, failure: Failure) -> Failure {
        self.barrier.get_or_insert_with(|| failure.clone());
        failure
    }

    /// Also fails the attempt, whatever its function returns.
    pub(super) fn fail(&mut self, failure: Failure) -> Failure {
        self.fault.get_or_insert_with(|| failure.clone());
        self.bar(failure)
    }

    pub(super) const fn leave(&mut self) {
        self.is_leaving = true;
    }

    pub(super) const fn take_fault(&mut self) -> Option<Failure> {
        self.fault.take()
    }

    /// Returns `true` unless an open step can still end by itself.
    pub(super) fn are_settled(&self) -> bool {
        self.open
            .keys()
            .all(|number| self.enclosing.contains(number))
    }

    /// Returns the failure of an attempt that is over its time `limit`, or `None` if it only waits
    /// for its node to stop.
    pub(super) fn timed_out(&self, limit: Duration) -> Option<Failure> {
        match (&self.barrier, self.first_open()) {
            (Some(failure), Some(name)) => {
                let cause = format!("{failure}; step {name:?} has not ended within {limit:?}");
                return Some(Failure {
                    cause: cause.into(),
                    next: failure.next,
                });
            }
            (Some(failure), None) => return Some(failure.clone()),
            (None, _) if self.has_left => return None,
            (None, _) => {}
        }

        let failure = Failure::from(format!("it has stored no step within {limit:?}"));
        Some(match self.first_open() {
            Some(name) => failure.in_step(name),
            None => failure,
        })
    }

    /// Returns the name of the oldest open step.
    pub(super) fn first_open(&self) -> Option<&str> {
        self.open.values().next().map(String::as_str)
    }

    fn take_stored(&mut self, name: &str) -> Option<Bytes> {
        if let Some(value) = self.stored.remove(name) {
            return Some(value);
        }
        other_names(self.renamed, name).find_map(|other| self.stored.get(&other).cloned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jobs::rows::tests::OPTIONS;

    #[test]
    fn the_limits_count_the_steps_of_earlier_attempts() {
        for (count, size, limit) in [(100_000, 0, "100000 steps"), (256, 256 << 10, "67108864")] {
            let value = Bytes::from(vec![0; size]);
            let mut steps = Steps::default();
            let earlier = vec![(String::new(), value.clone()); count - 1];
            steps.load(&earlier, &StepNames::default(), &OPTIONS);
            assert_eq!(steps.count("", &value), Ok(()));
            assert!(steps.count("", &value).unwrap_err().contains(limit));
        }
    }
}
