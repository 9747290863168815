//! `Addressee`: how an address appears in a `CallFailure`.

use std::fmt;

use noex_core::{Creation, LocalNode, NodeId, Pid};

/// What an address says about its server. Finding it out starts no server.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Addressee {
    pub(crate) address: Option<String>,
    /// The node to which a call would go now.
    pub(super) node: Option<NodeId>,
}

impl Addressee {
    /// Describes an address that leads to `node`.
    pub fn new(address: impl fmt::Debug, node: Option<NodeId>) -> Self {
        let address = Some(format!("{address:?}"));
        Self { address, node }
    }

    /// Describes an address that leads to this run of a node.
    pub fn on_run(address: impl fmt::Debug, run: Option<Creation>) -> Self {
        let id = match (LocalNode::current(), run) {
            (Some(node), Some(run)) => node.last_id_of(run),
            (None, _) | (_, None) => None,
        };
        Self::new(address, id)
    }

    pub(crate) fn of_pid(pid: Pid) -> Self {
        Self::on_run(format_args!("{pid}"), Some(pid.creation()))
    }
}
