//! `Servers`: runs the items of a host. This is not part of the public API.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::future::ready;
use std::pin::Pin;

use bytes::Bytes;
use noex_core::mailbox::Info;
use noex_core::{CallError, ExitReason, LocalNode, Pid};
use noex_gen_server::Store;

pub use super::placement::{ItemId, Settings};
pub use super::server::start_host;
pub use super::transfers::chunk_size;
pub use crate::supervisor::AnyState;

/// A future that does not borrow the servers.
pub type Done = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Runs the items that a host holds: the children of a distributed supervisor, or the slots of an
/// entity type. For each item that it has started, it posts one [`ItemEnded`] to the host.
pub trait Servers: Debug + Send {
    /// Returns the items that it can run.
    fn items(&self) -> Vec<ItemId>;

    /// Starts an item, with the state that [`decode`](Self::decode) has returned, if there is one.
    fn start(&mut self, item: ItemId, state: Option<AnyState>);

    /// Begins to stop an item.
    fn stop(&mut self, item: ItemId, end: End);

    /// Stops all items, because the host ends.
    fn stop_all(&mut self) -> Done;

    /// Decodes as much as possible of the state that an item had when it ended on any host.
    fn decode(&self, item: &str, state: &[u8]) -> Decoded;

    /// Returns the items that should only move if the host stops, because they would lose a state.
    fn pinned(&self) -> BTreeSet<ItemId>;

    /// Writes a change to the log.
    fn log(&self, change: Change, items: &[ItemId]);

    /// Returns `true` if the server of an item can end without being restarted.
    fn can_finish(&self, _item: &str) -> bool {
        false
    }

    /// Returns the store, if the servers depend on it.
    fn store(&self) -> Option<&Store>;

    /// Returns the format number of an item, if its servers are durable.
    fn format(&self, item: &str) -> Option<u32>;

    /// Handles a message that the host does not know.
    fn handle_info(&mut self, _info: Info) {}

    /// Called if no host takes over the item that had this state.
    fn discard(&self, _state: &[u8]) {}

    /// Waits until other hosts need nothing more from this one, after all items were handed over.
    fn finish_handover(&self) -> Done {
        Box::pin(ready(()))
    }
}

/// How an item is stopped.
#[derive(Debug, Clone, Copy)]
pub enum End {
    /// Gracefully, for a handover: servers first handle the messages in their mailboxes.
    InOrder,
    /// At once, because this process on another node now has the item's name.
    Evicted(Pid),
}

/// What has happened to some items.
#[derive(Debug, Clone, Copy)]
pub enum Change {
    /// This host has claimed them, because they had no holder.
    Claimed,
    /// This host begins to hand them over.
    Leaving,
    /// Another host has handed them over to this one.
    TakenOver,
    /// This host has lost them to this process, without a handover.
    Lost(Pid),
}

/// The result of [`Servers::decode`].
#[derive(Debug, Default)]
pub struct Decoded {
    /// The states that were decoded.
    pub state: Option<AnyState>,
    /// An error for each state that can't be decoded.
    pub errors: Vec<CallError>,
}

/// Tells the host that an item no longer runs.
#[derive(Debug)]
pub struct ItemEnded {
    /// The item.
    pub item: ItemId,
    /// Whether the item should be started again.
    pub is_restarted: bool,
    /// The state for the next holder. Empty if there is none.
    pub state: Bytes,
    /// What to write to the log.
    pub cause: Option<Cause>,
}

/// Why a child no longer runs.
#[derive(Debug)]
pub enum Cause {
    /// It has failed to start, with this error.
    NotStarted(String),
    /// Its process has ended.
    Exited(Pid, ExitReason),
}

impl ItemEnded {
    /// Posts this to the process `host`.
    pub fn post(self, node: &LocalNode, host: Pid) {
        node.post(host, Info::Other(Box::new(self)));
    }
}
