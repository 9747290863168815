//! Pure: `Probation` and `Losses`, whether a dynamic child is suspected if its node crashes.

use serde::{Deserialize, Serialize};

/// How far a dynamic child has come with its start. It is part of the claim, so that the other
/// hosts know it after a crash. The numbers count the consecutive crashes before this start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[expect(clippy::exhaustive_enums, reason = "`noex` does not export it")]
pub enum Probation {
    /// The claim is new. Other items than dynamic children stay in this state.
    #[default]
    New,
    /// The host waits before it starts the child.
    Delayed(u8),
    /// The delay is over.
    Retried(u8),
    /// The node has survived the start.
    Passed,
}

impl Probation {
    pub(in crate::proto) const fn is_new(&self) -> bool {
        matches!(self, Self::New)
    }
}

/// The nodes that were recently lost while they ran a dynamic child. It is part of the claim, so that
/// the count outlives those nodes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[expect(clippy::exhaustive_structs, reason = "`noex` does not export it")]
pub struct Losses {
    /// Their number.
    pub count: u8,
    /// Whether a start of the child was delayed because of them.
    pub was_delayed: bool,
}

impl Losses {
    /// The value of a new claim, and of all other items than dynamic children.
    pub const NONE: Self = Self {
        count: 0,
        was_delayed: false,
    };

    pub(in crate::proto) fn is_none(&self) -> bool {
        *self == Self::NONE
    }
}
