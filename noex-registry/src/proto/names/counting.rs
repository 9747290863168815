//! Pure: `Counting`, whether a node counts when the sides of a network partition are compared.
//!
//! The registry and the store both compare sides by this rule, so that they choose the same one.

use serde::{Deserialize, Serialize};

/// The hidden groups by which a node announces its [`Counting`].
const COUNTED: &str = "\0noex.counted";
const UNCOUNTED: &str = "\0noex.uncounted";

/// What a node has announced about its part in a network partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Option<bool>", into = "Option<bool>")]
#[expect(clippy::exhaustive_enums, reason = "yes, no, or no answer")]
pub enum Counting {
    /// The node adds to the size of its side.
    Counted,
    /// The node does not add to the size of its side, like a canary.
    Uncounted,
    /// The node has announced nothing, or its announcement has not arrived yet.
    #[default]
    Unaware,
}

impl Counting {
    /// Returns the nodes of a side that count.
    ///
    /// If one of them is [`Unaware`](Self::Unaware), all count. A node that announces nothing
    /// counts them anyway, and the nodes of a side must agree on its size.
    pub fn counted<N>(side: impl IntoIterator<Item = (N, Self)>) -> Vec<N> {
        let mut side = Vec::from_iter(side);
        if side.iter().all(|(_, counting)| *counting != Self::Unaware) {
            side.retain(|(_, counting)| *counting == Self::Counted);
        }
        side.into_iter().map(|(node, _)| node).collect()
    }

    /// Returns what a node announces by joining this hidden group, if anything.
    pub(crate) fn of_group(group: &str) -> Option<Self> {
        match group {
            COUNTED => Some(Self::Counted),
            UNCOUNTED => Some(Self::Uncounted),
            _ => None,
        }
    }

    /// Returns the hidden group of the nodes that count, or of those that don't.
    pub(crate) const fn group(counts: bool) -> &'static str {
        if counts { COUNTED } else { UNCOUNTED }
    }
}

impl From<Option<bool>> for Counting {
    fn from(counts: Option<bool>) -> Self {
        match counts {
            Some(true) => Self::Counted,
            Some(false) => Self::Uncounted,
            None => Self::Unaware,
        }
    }
}

impl From<Counting> for Option<bool> {
    fn from(counting: Counting) -> Self {
        match counting {
            Counting::Counted => Some(true),
            Counting::Uncounted => Some(false),
            Counting::Unaware => None,
        }
    }
}
