//! Pure: `Finding`, a reason why a canary is worse than the ordinary nodes.

use serde::{Deserialize, Serialize};

/// Why a release is worse. It is a label of the metric and of the alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reason {
    Crash,
    Exit,
    Freeze,
    Hangs,
    Undecodable,
    Jobs,
    Slow,
    /// Also stands for the reasons of later releases.
    #[serde(other)]
    Failures,
}

/// A reason, with a sentence for the operator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Finding {
    pub(crate) reason: Reason,
    pub(crate) text: String,
}

impl Reason {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Crash => "crash",
            Self::Exit => "exit",
            Self::Freeze => "freeze",
            Self::Hangs => "hangs",
            Self::Undecodable => "undecodable",
            Self::Jobs => "jobs",
            Self::Slow => "slow",
            Self::Failures => "failures",
        }
    }
}
