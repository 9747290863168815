//! Pure: the entries of the registry (claims to names, group memberships and ranks), and their
//! keys.

use std::sync::Arc;

use bytes::Bytes;
use noex_core::{Creation, Pid};
use serde::{Deserialize, Serialize};

use super::node_pid::is_node_pid;
use crate::proto::claim::{Claim, is_valid_name};

/// A claim to a name, a group membership, or the rank of a node. Each entry belongs to the node
/// that announces it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Entry {
    /// A claim to a name. Only one process can own the name.
    Claim { name: Arc<str>, claim: Claim },
    /// A membership in a group. Each member has an entry of its own.
    Member {
        group: Arc<str>,
        pid: Pid,
        /// The encoded value of a member that has entered.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        value: Option<Bytes>,
    },
    /// The rank of a node, which decides name conflicts. `node` is a pid of that node with the
    /// serial number 0, which no process has. A node without this entry has the highest rank.
    Rank { node: Pid, rank: u32 },
}

/// Identifies an entry among all entries of a node. The rank is sorted first, because it decides
/// which of two competing claims to a name wins.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Key {
    Rank,
    Name(Arc<str>),
    Member { group: Arc<str>, pid: Pid },
}

impl Key {
    /// Returns `true` for a node's own membership in a hidden group, which it keeps while it stops.
    pub(crate) const fn is_hidden(&self) -> bool {
        matches!(self, Self::Member { pid, .. } if is_node_pid(*pid))
    }
}

impl Entry {
    pub(crate) fn key(&self) -> Key {
        match self {
            Self::Claim { name, .. } => Key::Name(Arc::clone(name)),
            Self::Member { group, pid, .. } => Key::Member {
                group: Arc::clone(group),
                pid: *pid,
            },
            Self::Rank { .. } => Key::Rank,
        }
    }

    /// Returns the owner of the entry: the entry is released when this process ends.
    pub(crate) fn owner(&self) -> Pid {
        match self {
            Self::Claim { claim, .. } => claim.owner(),
            Self::Member { pid, .. } => *pid,
            Self::Rank { node, .. } => *node,
        }
    }

    /// Returns the process that a look-up finds through this entry, if any.
    pub(crate) fn process(&self) -> Option<Pid> {
        match self {
            Self::Claim { claim, .. } => claim.process(),
            Self::Member { pid, .. } => Some(*pid),
            Self::Rank { .. } => None,
        }
    }

    pub(crate) fn origin(&self) -> Creation {
        self.owner().creation()
    }

    /// Returns `true` if all pids in the entry belong to `node`.
    pub(crate) fn is_of(&self, node: Creation) -> bool {
        let is_process_there = match self {
            Self::Claim { claim, .. } => claim.origin() == node,
            Self::Member { .. } | Self::Rank { .. } => true,
        };
        is_process_there && self.origin() == node
    }

    /// Returns `true` if the name or the group's name is valid.
    pub(crate) fn has_valid_name(&self) -> bool {
        match self {
            Self::Rank { .. } => true,
            Self::Claim { name, .. } => is_valid_name(name),
            Self::Member { group, .. } => is_valid_name(group),
        }
    }
}
