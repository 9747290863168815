//! Pure: `StepId`, the idempotency key of a step.

use std::fmt;

use noex_gen_server::durable::JobId;
use serde::{Serialize, Serializer};

/// Identifies one step of a job. The ID stays the same across attempts. Pass the ID to the service
/// that the step calls, as the `.id()` of a call or as an idempotency key. It is displayed as a
/// UUID.
///
/// # After a restore
/// | a job that | step IDs after the restore |
/// |---|---|
/// | is in the backup | the same |
/// | is started by a timer or a durable message in the backup | the same, if the job's arguments are unchanged |
/// | follows from a job, timer or message in the backup, through a chain of messages, job results, or timers for a fixed time | the same, if all arguments along the chain are unchanged |
/// | has different arguments, such as the current time, or a sum that the restore has changed | new |
/// | follows from a timer that was set after the backup, with a `Duration` | new |
/// | follows from a call, a plain cast, an alarm, `init` or `#[continue_]` after the backup | new |
///
/// The step IDs of a recurring timer's job depend on the run's scheduled time. If a nightly timer
/// has fired three times since the backup, it fires only once after the restore, and its job gets
/// the step IDs of the first of those nights. Calling `repeat` again keeps a restored timer's step
/// IDs. Calling `schedule` again replaces the timer, so the jobs that follow can get new ones.
///
/// You also need an idempotency key of your own in these cases:
///
/// - Since the backup, you have renamed the job function, which changes the step IDs.
/// - Since the backup, you have added `limit`, `rate` or `per` to a job function that had none of
///   these options, or removed all of them.
/// - A recurring timer fires twice for the same scheduled time, for example because the clock was
///   set back. Both jobs get the same step IDs, so the second looks like a duplicate.
/// - You run your program on both the original store and a copy, with the same account at the
///   provider. Jobs started by recurring timers get the same step IDs in both stores.
///
/// # Examples
/// ```
/// use noex::job::StepId;
///
/// fn header(id: StepId) -> (&'static str, String) {
///     ("Idempotency-Key", id.to_string())
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StepId(u128);

impl StepId {
    pub(crate) fn of(job: JobId, name: &str) -> Self {
        let mut bytes = [0; 16];
        let mut hasher = blake3::Hasher::new();
        hasher.update(&job.to_bytes()).update(name.as_bytes());
        hasher.finalize_xof().fill(&mut bytes);
        // The version and the variant of a random UUID, which some receivers require.
        bytes[6] = bytes[6] & 0x0f | 0x40;
        bytes[8] = bytes[8] & 0x3f | 0x80;
        Self(u128::from_be_bytes(bytes))
    }
}

impl fmt::Display for StepId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = format!("{:032x}", self.0);
        for position in [20, 16, 12, 8] {
            text.insert(position, '-');
        }
        f.write_str(&text)
    }
}

impl fmt::Debug for StepId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StepId({self})")
    }
}

impl Serialize for StepId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_id_of_a_step_never_changes() {
        let id = StepId::of(JobId::from_bytes([7; 16]), "charge");
        assert_eq!(id.to_string(), "a2304b5e-6be7-4846-bdbe-be02b1507881");
    }
}
