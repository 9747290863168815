//! Pure: the messages between the registries of two nodes.
//!
//! An end notice precedes a `Down`. Holding back the `Down` until its node has confirmed the
//! release would add a round trip, and a node that stops could not wait for it. The watcher's node
//! can't act on the signals alone: `Exited` names no process, and only the version tells how long
//! late deltas can arrive.

use std::sync::Arc;

use noex_core::{Creation, Pid};
use serde::{Deserialize, Serialize};

use crate::proto::entries::entry::{Entry, Key};
use crate::proto::items::slots::SlotRecord;
use crate::proto::names::cluster_time::Clocks;

/// A message and its sender, which one registry casts to another. Flooded deltas are sent without
/// an envelope.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Envelope {
    pub(crate) from: Creation,
    pub(crate) message: Message,
    #[serde(default)]
    pub(crate) clocks: Option<Clocks>,
}

/// A message from one registry to another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Message {
    Delta(Delta),
    State(State),
    Fetch(Fetch),
    Summary(Summary),
    Versions(Versions),
    Unregister(Unregister),
    Confirm(Confirm),
    Confirmed(Confirm),
    Answer(Answer),
    /// A delta that has its slots in records.
    SlotDelta(Delta, Vec<SlotRecord>),
    /// A state that has its slots in records.
    SlotState(State, Vec<SlotRecord>),
}

/// The latest changes to the entries of one node. Each delta increments the version of that node's
/// entries by one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Delta {
    pub origin: Creation,
    /// The version of the node's entries before these changes.
    pub before: u64,
    /// The version of the node's entries after these changes.
    pub after: u64,
    pub changes: Vec<Change>,
}

/// One change in the entries of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Change {
    Held(Entry),
    Released(Key),
}

/// A snapshot of all entries of one node, or one part of the snapshot, sorted by key. Any node that
/// knows the entries can send it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct State {
    pub origin: Creation,
    pub version: u64,
    /// The last key of the previous part, or `None` if this is the first part.
    #[serde(default)]
    pub after: Option<Key>,
    pub entries: Vec<Entry>,
    /// Whether another part follows. The receiver has to fetch that part.
    #[serde(default)]
    pub has_more: bool,
}

/// Requests all entries of one node, or the next part of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fetch {
    pub origin: Creation,
    /// The last key of the previous part, or `None` to request the first part.
    #[serde(default)]
    pub after: Option<Key>,
}

impl State {
    /// Returns the last key of this part.
    pub(crate) fn last(&self) -> Option<Key> {
        self.entries
            .last()
            .map(Entry::key)
            .or_else(|| self.after.clone())
    }
}

/// A checksum over all versions that the sender knows. If the receiver's checksum differs, the
/// receiver replies with its versions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Summary {
    pub sum: u64,
    /// Whether the sender is starting. The receiver then replies even if the checksums are equal.
    #[serde(default)]
    pub is_starting: bool,
    /// The number of long pauses that the sender has had. The reply echoes this number, so that the
    /// sender can ignore replies to summaries from before its last pause.
    #[serde(default)]
    pub pauses: u64,
}

/// For each listed node, the version of its entries that the sender knows. Version 0 means that the
/// sender does not know that node's entries yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Versions {
    pub versions: Vec<(Creation, u64)>,
    /// Whether the list contains all versions that the sender knows. If so, the receiver replies
    /// with any newer versions that it knows.
    pub is_all: bool,
    /// Whether the sender has finished starting. A node that is still starting may not know all
    /// names yet.
    #[serde(default)]
    pub is_running: bool,
    /// The value of [`Summary::pauses`] in the summary that this message answers. `None` if this is
    /// not such an answer.
    #[serde(default)]
    pub pauses: Option<u64>,
}

/// Asks the node of `pid` to release that process's claim to `name`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Unregister {
    pub name: Arc<str>,
    pub pid: Pid,
}

/// The content of `Message::Confirm` and `Message::Confirmed`. `Confirm` asks the receiver to reply
/// once it knows this version of the sender's entries. `Confirmed` is that reply, and contains the
/// version that is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Confirm {
    pub version: u64,
    /// If this is set, the sender asks about its tentative claims, and the reply is an [`Answer`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round: Option<u64>,
}

impl Confirm {
    pub(crate) const fn new(version: u64) -> Self {
        let round = None;
        Self { version, round }
    }
}

/// Says that the sender knows the receiver's tentative claims, and no other claim to their names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Answer {
    pub round: u64,
    /// The version of the sender's own entries.
    pub version: u64,
}
