//! Pure: `StepId`, the idempotency key of a step.

use std::fmt;

use noex_gen_server::durable::JobId;
use serde::{Serialize, Serializer};

/// Identifies one step of a job. The ID stays the same across attempts. Pass the ID to the service
/// that the step calls, as the `.id()` of a call or as an idempotency key. It is displayed as a
/// UUID.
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
