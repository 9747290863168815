//! `Servers`: the trait through which a host starts and stops its items.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::future::ready;
use std::pin::Pin;

use bytes::Bytes;
use noex_core::mailbox::Info;
use noex_core::{CallError, ExitReason, LocalNode, Pid};
use noex_gen_server::store::{States, Store};
use noex_supervisor::parts::AnyState;

use crate::plan::ItemId;

/// A boxed future that completes when an operation of `Servers` is done. It does not borrow the
/// `Servers`.
pub(crate) type Done = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Runs the items that a host owns: the children of a distributed supervisor, or the slots of an
/// entity type. An implementation must post one [`ItemEnded`] to the host for each item that it
/// starts.
pub(crate) trait Servers: Debug + Send {
    /// Returns the items that this host can run.
    fn items(&self) -> Vec<ItemId>;

    /// Starts an item. `state` is the result of [`decode`](Self::decode), if the item has a state.
    fn start(&mut self, item: ItemId, state: Option<AnyState>);

    /// Begins to stop an item.
    fn stop(&mut self, item: ItemId, end: End);

    /// Stops all items, because the host ends.
    fn stop_all(&mut self) -> Done;

    /// Decodes the state that an item had when it was stopped for a handover. If the state has
    /// several parts, decodes as many of them as possible.
    fn decode(&self, item: &str, state: &[u8]) -> Decoded;

    /// Returns the items that would lose state in a move. They are only moved when the host stops.
    fn pinned(&self) -> BTreeSet<ItemId>;

    /// Logs that `change` has happened to `items`.
    fn log(&self, change: Change, items: &[ItemId]);

    /// Returns `true` if the server of an item can end without being restarted.
    fn can_finish(&self, _item: &str) -> bool {
        false
    }

    /// Returns the store, if the servers depend on it.
    fn store(&self) -> Option<&Store>;

    /// Returns the format number of the item's stored state, or `None` if its servers are not
    /// durable.
    fn format(&self, item: &str) -> Option<u32>;

    /// Returns the stored states of the durable servers. Only called if there are such servers.
    fn states(&self) -> Vec<States>;

    /// Handles a message that the host itself does not handle.
    fn handle_info(&mut self, _info: Info) {}

    /// Called with the encoded state of an item when that state is dropped, because no host has
    /// taken it over.
    fn discard(&self, _state: &[u8]) {}

    /// Called after all items were handed over. The future completes when the other hosts no longer
    /// need anything from this host.
    fn finish_handover(&self) -> Done {
        Box::pin(ready(()))
    }
}

/// How an item is stopped.
#[derive(Debug, Clone, Copy)]
pub(crate) enum End {
    /// Stop gracefully, for a handover: the servers first handle the messages in their mailboxes.
    InOrder,
    /// Stop at once, because the given process on another node now has the item's name.
    Evicted(Pid),
}

/// A change in the ownership of some items, for the log.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Change {
    /// This host has claimed the items, because they had no holder.
    Claimed,
    /// This host begins to hand over the items.
    Leaving,
    /// Another host has handed over the items to this host.
    TakenOver,
    /// This host has lost the items to the given process in a name conflict.
    Lost(Pid),
}

/// The result of [`Servers::decode`].
#[derive(Debug, Default)]
pub(crate) struct Decoded {
    /// The part of the item's state that could be decoded, if any.
    pub(crate) state: Option<AnyState>,
    /// One error for each server whose state could not be decoded.
    pub(crate) errors: Vec<CallError>,
}

/// Tells the host that an item no longer runs.
#[derive(Debug)]
pub(crate) struct ItemEnded {
    /// The item.
    pub(crate) item: ItemId,
    /// Whether the item should be started again.
    pub(crate) is_restarted: bool,
    /// The state for the next holder. Empty if there is none.
    pub(crate) state: Bytes,
    /// Why the item has ended, or `None` if its end should not be logged.
    pub(crate) cause: Option<Cause>,
}

/// Why a child no longer runs.
#[derive(Debug)]
pub(crate) enum Cause {
    /// The child has failed to start, with this error.
    NotStarted(String),
    /// The child's process has ended, with this reason.
    Exited(Pid, ExitReason),
}

impl ItemEnded {
    /// Posts this message to the process `host`.
    pub(crate) fn post(self, node: &LocalNode, host: Pid) {
        node.post(host, Info::Other(Box::new(self)));
    }
}
