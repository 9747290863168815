//! Pure: the inputs and outputs of the machine.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::{Creation, Pid};

use super::group_event::GroupEvent;
use super::item_table::{HandedOver, ItemEvent};
use super::message::Message;

/// The current time, by two clocks.
#[derive(Debug, Clone, Copy)]
pub struct Now {
    /// For deadlines.
    pub at: Instant,
    /// The time since the Unix epoch, for the age of claims.
    pub wall: Duration,
}

/// An event for the machine.
#[derive(Debug)]
pub enum Input {
    /// A process of this node claims a name.
    Register { name: Arc<str>, pid: Pid },
    /// Release the name, whichever process holds it.
    Unregister { name: Arc<str> },
    /// A process of this node joins a group. It may already be a member.
    Join { group: Arc<str>, pid: Pid },
    /// A process of this node undoes one join.
    Leave { group: Arc<str>, pid: Pid },
    /// This node is stopping: offer the names of its processes to other nodes, and remove the
    /// processes from all groups. The nodes `asked` have to confirm that they know about this.
    Drain {
        asked: BTreeSet<Creation>,
        request: u64,
    },
    /// A host of this node claims an item, which is free or is handed over by another node. Items
    /// and hosts are explained in `items.rs`.
    ClaimItem {
        item: Arc<str>,
        host: Pid,
        handed_over: Option<HandedOver>,
    },
    /// A host of this node claims free items. Other nodes learn of all claims together.
    ClaimItems { items: Vec<Arc<str>>, host: Pid },
    /// A process of this node is now the server of an item that this node holds.
    RunItem { item: Arc<str>, pid: Pid },
    /// The server of an item that this node holds has ended, and is not restarted.
    FinishItem { item: Arc<str> },
    /// A host releases an item that it holds.
    ReleaseItem { item: Arc<str> },
    /// Items of this node are about to be handed over. The nodes `asked` have to confirm that they
    /// know about this.
    AnnounceHandover {
        items: Vec<Arc<str>>,
        asked: BTreeSet<Creation>,
        request: u64,
    },
    /// Start reporting changes of items to a host of this node.
    WatchItems { host: Pid },
    /// The rank of this node has changed. It decides which claims survive a network partition.
    SetRank { rank: u32 },
    /// This node was paused, and may have missed changes.
    Paused,
    /// Release all names of this node's processes, and remove the processes from all groups.
    ReleaseAll,
    /// This node starts to join a cluster.
    BeginInitialSync,
    /// This node has found the cluster: report when all its names and groups are known.
    Connected,
    /// Treat this node as running, even if it does not know all names and groups yet.
    EndInitialSync,
    /// Start reporting the group's changes to a process of this node.
    WatchGroup { group: Arc<str>, watcher: Pid },
    /// Stop reporting the group's changes to this process.
    UnwatchGroup { group: Arc<str>, watcher: Pid },
    /// A process of this node ended.
    ProcessEnded { pid: Pid },
    /// A node is up.
    NodeUp { node: Creation },
    /// A node is down.
    NodeDown { node: Creation },
    /// The neighbours changed. Changes are forwarded to them, in messages of at most
    /// `message_size_max` bytes.
    Neighbours {
        nodes: BTreeSet<Creation>,
        message_size_max: usize,
        /// How long this node can be silent before other nodes consider it down.
        silence_max: Duration,
    },
    /// Messages between this node and another one may have been lost.
    Reconnected { node: Creation },
    /// A message from the registry of another node.
    Message { from: Creation, message: Message },
}

/// An action that the driver must perform.
#[derive(Debug, PartialEq)]
pub enum Output {
    /// Publish the new holder of a name, or that it has none.
    Publish {
        name: Arc<str>,
        holder: Option<Pid>,
        /// Whether the name belongs to an item: its process is restarted when it ends.
        is_item: bool,
    },
    /// Publish whether a new holder of the name is expected, because the node of the last one is
    /// stopping.
    SetAwaited { name: Arc<str>, is_awaited: bool },
    /// All nodes that were asked to confirm in this request have confirmed or are down.
    Confirmed { request: u64 },
    /// All names and groups of the cluster that this node joins are known.
    Synced,
    /// Publish a change of a group.
    PublishGroup(GroupEvent),
    /// Post a change of a group to a process of this node.
    NotifyWatcher { watcher: Pid, event: GroupEvent },
    /// Post a change of an item to a host of this node.
    NotifyHost { host: Pid, event: ItemEvent },
    /// The registration was refused, because the process `holder` already holds the name.
    Refused { holder: Pid },
    /// Start reporting the end of this process, which is on this node.
    Watch { pid: Pid },
    /// Stop reporting the end of this process.
    Unwatch { pid: Pid },
    /// End this process of this node: it lost its name to another process.
    Evict {
        name: Arc<str>,
        pid: Pid,
        winner: Pid,
    },
    /// End the server of an item that this node has lost, before it takes another message.
    EvictServer { pid: Pid, winner: Pid },
    /// Send a message to several nodes, mostly the neighbours.
    Flood { to: Vec<Creation>, message: Message },
    /// Send a message to one node.
    Send { to: Creation, message: Message },
}
