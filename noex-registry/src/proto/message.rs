//! Pure: the messages between the registries of two nodes.

use std::sync::Arc;

use noex_core::{Creation, Pid};
use serde::{Deserialize, Serialize};

use super::entry::{Entry, Key};

/// A message with its sender, as cast from one registry to another. Deltas that are flooded have no
/// envelope.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Envelope {
    pub(crate) from: Creation,
    pub(crate) message: Message,
}

/// A message from one registry to another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    Delta(Delta),
    State(State),
    Fetch(Fetch),
    Summary(Summary),
    Versions(Versions),
    Unregister(Unregister),
    Confirm(Confirm),
    Confirmed(Confirm),
}

/// The latest changes in the entries of one node. Each delta raises the version of these entries by
/// one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delta {
    pub origin: Creation,
    /// The version of the node's entries before these changes.
    pub before: u64,
    /// The version of the node's entries after these changes.
    pub after: u64,
    pub changes: Vec<Change>,
}

/// One change in the entries of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Held(Entry),
    Released(Key),
}

/// All entries of one node, or a part of them, in the order of their keys. Any node that knows the
/// entries can send them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    pub origin: Creation,
    pub version: u64,
    /// The last key of the previous part.
    #[serde(default)]
    pub after: Option<Key>,
    pub entries: Vec<Entry>,
    /// Whether another part follows. The receiver fetches it after this one.
    #[serde(default)]
    pub has_more: bool,
}

/// Requests all entries of one node, or the next part of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetch {
    pub origin: Creation,
    /// The last key of the previous part.
    #[serde(default)]
    pub after: Option<Key>,
}

impl State {
    /// Returns the last key of this part.
    pub(crate) fn last(&self) -> Option<Key> {
        let last = self.entries.last().map(Entry::key);
        last.or_else(|| self.after.clone())
    }
}

/// A checksum over all versions that the sender knows. A receiver with a different one replies
/// with its versions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    pub sum: u64,
    /// Whether the sender is starting. The receiver then replies even if the checksums are equal.
    #[serde(default)]
    pub is_starting: bool,
    /// The number of long pauses of the sender. The reply repeats it.
    #[serde(default)]
    pub pauses: u64,
}

/// The versions in which the sender knows the entries of nodes. At most one for each node. Version 0
/// means that it does not know them yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions {
    pub versions: Vec<(Creation, u64)>,
    /// Whether the list is complete. If so, the receiver replies with the versions that are newer
    /// on its side.
    pub is_all: bool,
    /// Whether the sender is running. While it is starting, it may not know all names yet.
    #[serde(default)]
    pub is_running: bool,
    /// [`Summary::pauses`] of the summary to which this replies, unless the sender is too old to
    /// know the field.
    #[serde(default)]
    pub pauses: Option<u64>,
}

/// Asks the node of `pid` to release that process's claim.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unregister {
    pub name: Arc<str>,
    pub pid: Pid,
}

/// As a request: asks the receiver to reply once it knows the sender's entries in this version. As
/// a reply: the sender knows the receiver's entries in this version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Confirm {
    pub version: u64,
}
