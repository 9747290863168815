//! Pure: `Standing` and `Loss`, the evidence that a node contributes to the verdict on canaries.

use noex_core::{NodeId, Share};
use serde::{Deserialize, Serialize};

use super::finding::Finding;
use super::time::Millis;
use crate::work::Work;

/// The share of a node, and how its code has done within the window.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Standing {
    pub(crate) share: Share,
    /// Whether the node has the share that it has started with, and no operator has set it since.
    pub(crate) has_start_share: bool,
    /// The slots of the entity type of which the node holds most.
    pub(crate) slots: usize,
    pub(crate) work: Work,
    /// Since when each window has had a failure.
    pub(crate) failing_since: Option<Millis>,
}

/// What still counts against a release after one of its nodes has gone down.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Loss {
    pub(crate) node: NodeId,
    pub(crate) program: Option<String>,
    pub(crate) share: Share,
    pub(crate) since: Millis,
    pub(crate) findings: Vec<Finding>,
}
