//! Pure: `Strategy`, `Restart`, `Shutdown` and other settings of supervisors and children.

use std::time::Duration;

use noex_core::ExitReason;
use noex_core::node::StopRule;
use serde::{Deserialize, Serialize};

/// The fixed limit that stands for [`Shutdown::WhileProgressing`] in a message to another node.
const SHUTDOWN_ON_THE_WIRE: Duration = Duration::from_secs(5);

/// Which children a supervisor restarts when one of them exits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[expect(
    clippy::exhaustive_enums,
    reason = "unchanged since the first release of Erlang/OTP"
)]
pub enum Strategy {
    /// Restarts only the child that exited.
    #[default]
    OneForOne,
    /// Stops the other children, and then restarts all children.
    OneForAll,
    /// Restarts the child that exited, and the children that were started after it.
    RestForOne,
}

/// A child's restart policy, which decides whether the child is restarted after it exits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[expect(
    clippy::exhaustive_enums,
    reason = "unchanged since the first release of Erlang/OTP"
)]
pub enum Restart {
    /// The child is always restarted.
    #[default]
    Permanent,
    /// The child is restarted unless it exited in an orderly way; see [`ExitReason::is_orderly`].
    Transient,
    /// The child is never restarted. The supervisor removes the child once it exits.
    Temporary,
}

impl Restart {
    /// Returns `true` if a child that ended with `reason` is restarted.
    pub(crate) const fn applies_to(self, reason: &ExitReason) -> bool {
        match self {
            Self::Permanent => true,
            Self::Transient => !reason.is_orderly(),
            Self::Temporary => false,
        }
    }
}

/// How a supervisor stops a child.
///
/// A server that is asked to stop handles its queued messages, and then runs `terminate`. A task is
/// cancelled at once. The deadline of a node's shutdown applies in addition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[expect(clippy::exhaustive_enums, reason = "complete by nature")]
pub enum Shutdown {
    /// Asks the child to stop, and kills it if it is still running after this timeout.
    After(Duration),
    /// Kills the child immediately.
    Kill,
    /// Asks the child to stop, and waits indefinitely. Use this for children that are supervisors.
    Unlimited,
    /// Asks the child to stop, and kills it after 5 s without progress. A child makes progress when
    /// it finishes a message from before the request, and while it waits for its own children.
    ///
    /// During a program's shutdown, `NOEX_STOP_TIMEOUT` extends the 5 s. A child on another node that
    /// has lost its supervisor gets 5 s in total.
    #[default]
    WhileProgressing,
}

impl Shutdown {
    /// Returns when the child is out of time.
    pub(crate) const fn rule(self) -> StopRule {
        match self {
            Self::After(limit) => StopRule::Within(limit),
            Self::Kill => StopRule::Within(Duration::ZERO),
            Self::Unlimited => StopRule::Unlimited,
            Self::WhileProgressing => StopRule::Progress,
        }
    }

    /// Returns the closest value that nodes of all releases can read.
    pub(crate) const fn on_the_wire(self) -> Self {
        match self {
            Self::WhileProgressing => Self::After(SHUTDOWN_ON_THE_WIRE),
            other => other,
        }
    }
}

/// Whether a supervisor exits when its [significant](crate::ChildSpec::significant) children have
/// exited.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[expect(clippy::exhaustive_enums, reason = "the same as in Erlang/OTP")]
pub enum AutoShutdown {
    /// The supervisor keeps running.
    #[default]
    Never,
    /// The supervisor exits when any significant child has exited.
    AnySignificant,
    /// The supervisor exits when all significant children have exited.
    AllSignificant,
}

impl AutoShutdown {
    /// Called after a significant child has exited, with the number of significant children that
    /// are `left`. Returns `true` if the supervisor has to end.
    pub(crate) const fn is_due(self, left: usize) -> bool {
        match self {
            Self::Never => false,
            Self::AnySignificant => true,
            Self::AllSignificant => left == 0,
        }
    }
}

/// The delay before a child is restarted. The delay doubles with each restart, so that a child that
/// is temporarily unable to run does not immediately exhaust its supervisor's restart limit.
///
/// After a child has run for at least `max`, the delay is reset to `first`.
///
/// The delay has no jitter.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[expect(clippy::exhaustive_structs, reason = "complete by nature")]
pub struct RestartDelay {
    /// The delay before the first restart. It doubles with each further restart.
    pub first: Duration,
    /// The longest delay.
    pub max: Duration,
}

impl RestartDelay {
    /// Returns the delay of a child that was already restarted `restarts` times.
    pub(crate) fn after(self, restarts: u32) -> Duration {
        let factor = 1_u32.checked_shl(restarts).unwrap_or(u32::MAX);
        self.first.saturating_mul(factor).min(self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_restart_waits_twice_as_long_up_to_a_limit() {
        let delay = |first, max| RestartDelay {
            first: Duration::from_millis(first),
            max: Duration::from_millis(max),
        };
        let cases = [
            (delay(0, 0), [0, 0, 0, 0, 0, 0]),
            (delay(0, 5), [0, 0, 0, 0, 0, 0]),
            (delay(9, 5), [5, 5, 5, 5, 5, 5]),
            (delay(100, 1000), [100, 200, 400, 800, 1000, 1000]),
        ];
        for (delay, expected) in cases {
            let delays = [0, 1, 2, 3, 4, u32::MAX].map(|restarts| delay.after(restarts));
            assert_eq!(delays, expected.map(Duration::from_millis), "{delay:?}");
        }
    }
}
