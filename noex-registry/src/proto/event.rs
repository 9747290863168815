//! Pure: the inputs and outputs of the machine.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use noex_core::sorted::SortedSet;
use noex_core::{Creation, Pid};

use super::claim::ClaimHistory;
use super::entries::entry::Key;
use super::group_event::GroupEvent;
use super::item_table::{HandedOver, Interest, ItemEvent};
use super::items::kept_names::KeptChange;
use super::items::probation::{Losses, Probation};
use super::sync::message::Message;

/// The current time on the monotonic clock and on the wall clock.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Now {
    /// The monotonic time, used for deadlines.
    pub at: Instant,
    /// The time since the Unix epoch, used to determine the age of claims. The replica gets that of
    /// the wall clock, and gives the machine that of the cluster.
    pub wall: Duration,
}

/// An event for the machine.
#[derive(Debug)]
pub(crate) enum Input {
    /// A process of this node claims a name.
    Register { name: Arc<str>, pid: Pid },
    /// Release the name, whichever process owns it.
    Unregister { name: Arc<str> },
    /// A process of this node joins a group. It may already be a member.
    Join { group: Arc<str>, pid: Pid },
    /// A process of this node leaves a group, which undoes one `Join`.
    Leave { group: Arc<str>, pid: Pid },
    /// A new process of this node joins a group with a value.
    Enter {
        group: Arc<str>,
        pid: Pid,
        value: Bytes,
    },
    /// A process that has entered a group changes its value.
    SetValue {
        group: Arc<str>,
        pid: Pid,
        value: Bytes,
    },
    /// The nodes in `asked` have to confirm the members of this node, unless they are late.
    AnnounceMembers {
        asked: SortedSet<Creation>,
        request: u64,
    },
    /// The nodes that have not confirmed this request are late.
    RequestOverdue { request: u64 },
    /// The caller no longer waits for the confirmations of this request.
    CancelRequest { request: u64 },
    /// This node is stopping: offer the names of its processes to other nodes, and remove the
    /// processes from all groups. The nodes in `asked` have to confirm these changes.
    Drain {
        asked: SortedSet<Creation>,
        request: u64,
    },
    /// A host of this node claims an item that either has no holder or is being handed over by
    /// another node. Items and hosts are explained in `items/hosting.rs`.
    ClaimItem {
        item: Arc<str>,
        host: Pid,
        handed_over: Option<HandedOver>,
    },
    /// A host of this node claims several items that have no holder. The claims are announced to
    /// other nodes together, and are tentative until all members have granted them.
    AskForItems { items: Vec<Arc<str>>, host: Pid },
    /// A host of this node wants to be told when the entries of all members are known.
    CatchUp { host: Pid },
    /// A child that stands by reserves its name, and asks all members about it.
    Reserve { name: Arc<str> },
    /// The child that has made this reservation no longer needs it.
    CancelReservation {
        name: Arc<str>,
        history: ClaimHistory,
    },
    /// A node that was asked in this round is up, but can't be reached.
    Unreachable { node: Creation, round: u64 },
    /// A process of this node is now the server of an item that this node owns.
    RunItem { item: Arc<str>, pid: Pid },
    /// The server of an item that this node owns has ended and will not be restarted.
    FinishItem { item: Arc<str> },
    /// Set the losses of an item, if this node owns it.
    SetLosses { item: Arc<str>, losses: Losses },
    /// No other host will start this item again, if this node owns it.
    SetRunsOnce { item: Arc<str> },
    /// Set the probation of those of the items that this node owns.
    SetProbation {
        items: Vec<Arc<str>>,
        probation: Probation,
    },
    /// An item no longer exists. Make the messages to its names fail, unless another node owns it.
    RetireItem { item: Arc<str>, host: Pid },
    /// Change the names that an item of this node keeps for its workers.
    KeptNames {
        item: Arc<str>,
        names: Vec<Arc<str>>,
        change: KeptChange,
    },
    /// A host releases an item that it owns.
    ReleaseItem { item: Arc<str> },
    /// Items of this node are about to be handed over. The nodes in `asked` have to confirm the
    /// announcement.
    AnnounceHandover {
        items: Vec<Arc<str>>,
        asked: SortedSet<Creation>,
        request: u64,
    },
    /// Start reporting changes of items to a host of this node.
    WatchItems { host: Pid, interest: Interest },
    /// The rank of this node has changed. Ranks decide which claims survive a network partition.
    SetRank { rank: u32 },
    /// This node was paused, and may have missed changes.
    Paused,
    /// Release all names of this node's processes, and remove the processes from all groups.
    ReleaseAll,
    /// This node starts to join a cluster.
    BeginInitialSync,
    /// This node has found the cluster. Report `Output::Synced` once all names and groups of the
    /// cluster are known.
    Connected,
    /// Treat this node as running, even if it does not know all names and groups yet.
    EndInitialSync,
    /// Start reporting the group's changes to a process of this node.
    WatchGroup { group: Arc<str>, watcher: Pid },
    /// Stop reporting the group's changes to this process.
    UnwatchGroup { group: Arc<str>, watcher: Pid },
    /// A process of this node ended.
    ProcessEnded { pid: Pid },
    /// A process of another node ended, and has no entries in this version of that node's entries.
    RemoteProcessEnded { pid: Pid, version: u64 },
    /// A node is up.
    NodeUp { node: Creation },
    /// A node is down.
    NodeDown { node: Creation },
    /// Removes some entries of a node that is down, ahead of its `NodeDown`.
    RemoveEarly { node: Creation, keys: Vec<Key> },
    /// The set of neighbours has changed. Updates of entries are forwarded to the neighbours, in
    /// messages of at most `message_size_max` bytes.
    Neighbours {
        nodes: SortedSet<Creation>,
        message_size_max: usize,
        /// How long this node can be silent before other nodes consider it down.
        silence_max: Duration,
    },
    /// The connection to `node` was re-established, so messages between the two nodes may have been
    /// lost.
    Reconnected { node: Creation },
    /// A message from the registry of another node.
    Message { from: Creation, message: Message },
}

/// An action that the driver must perform.
#[derive(Debug, PartialEq)]
pub(crate) enum Output {
    /// Publish the new holder of a name, or that it has none.
    Publish {
        name: Arc<str>,
        holder: Option<Pid>,
        /// Whether the name belongs to an item, which means that a distributed supervisor owns it
        /// and can restart its server.
        is_item: bool,
        /// Whether calls fail, instead of waiting for the next holder.
        refuses_calls: bool,
    },
    /// Publish whether a new holder of the name is expected, for example because the last holder's
    /// node is stopping.
    SetAwaited { name: Arc<str>, is_awaited: bool },
    /// All nodes that were asked in this request have sent their confirmation or are down.
    Confirmed { request: u64 },
    /// Report [`Input::Unreachable`] if this node can't be reached before the round ends.
    CheckReachable { node: Creation, round: u64 },
    /// The round of questions has ended.
    RoundEnded,
    /// This node now knows all names and groups of the cluster that it is joining.
    Synced,
    /// Publish a change of a group.
    PublishGroup(GroupEvent),
    /// Publish the value of a member.
    PublishValue {
        group: Arc<str>,
        pid: Pid,
        value: Bytes,
    },
    /// Post a change of a group to a process of this node.
    NotifyWatcher { watcher: Pid, event: GroupEvent },
    /// Post a change of an item to a host of this node.
    NotifyHost { host: Pid, event: ItemEvent },
    /// The registration was refused, because the process `holder` already owns the name.
    Refused { holder: Pid },
    /// Start reporting the end of this process, which is on this node.
    Watch { pid: Pid },
    /// Stop reporting the end of this process.
    Unwatch { pid: Pid },
    /// Stop the local process `pid`, because it has lost its name to `winner`.
    Evict {
        name: Arc<str>,
        pid: Pid,
        winner: Pid,
    },
    /// Stop the server of an item that this node has lost, before the server handles another
    /// message.
    EvictServer { pid: Pid, winner: Pid },
    /// Send a message to several nodes, usually the neighbours.
    Flood { to: Vec<Creation>, message: Message },
    /// Send a message to one node.
    Send { to: Creation, message: Message },
}
