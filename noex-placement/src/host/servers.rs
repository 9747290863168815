//! `Servers`: the trait through which a host starts and stops its items.

use std::any::Any;
use std::convert::Infallible;
use std::fmt::Debug;
use std::future::ready;
use std::pin::Pin;

use bytes::Bytes;
use noex_core::mailbox::Info;
use noex_core::sorted::SortedSet;
use noex_core::{CallError, Creation, ExitReason, Pid};
use noex_durable::{States, Store, Urgency};
use noex_gen_server::durable::LoadState;
use noex_registry::ItemHolder;
use tokio::sync::mpsc;

use crate::plan::{Input, ItemId};

/// A boxed future that completes when an operation of `Servers` is done. It does not borrow the
/// `Servers`.
pub(crate) type Done = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The result of [`Servers::prepare`].
pub(crate) type Prepared = Pin<Box<dyn Future<Output = Result<(), ExitReason>> + Send>>;

/// The encoded state of an item for its next holder, or `None` if the item can't move there.
pub(crate) type Packed = Pin<Box<dyn Future<Output = Option<Bytes>> + Send>>;

/// The decoded state of an item, with its type erased.
pub(crate) type AnyState = Box<dyn Any + Send>;

/// Its receiver is closed when all servers of a node that stops have run empty.
pub(crate) type Leaving = mpsc::Sender<Infallible>;

/// What is still on a host after the handover of its node.
#[derive(Debug, Default)]
pub(crate) struct Remaining {
    pub(crate) pids: Vec<Pid>,
    /// Whether a server with messages is about to arrive, or to start again.
    pub(crate) expects_more: bool,
}

/// Runs the items that a host owns: the children of a distributed supervisor, or the slots of an
/// entity type. An implementation must post one `Posted::Ended` to the host for each item that it
/// starts.
pub(crate) trait Servers: Debug + Send {
    /// Returns the items that this host can run.
    fn items(&self) -> Vec<ItemId>;

    /// Returns `true` if items are added and removed at run time.
    fn is_dynamic(&self) -> bool {
        false
    }

    /// Called for each other host that starts the nested workers of a tree without their states.
    fn host_ignores_worker_states(&mut self, _host: Creation) {}

    /// Called once, before the host accepts items.
    fn prepare(&mut self) -> Prepared {
        Box::pin(ready(Ok(())))
    }

    /// Returns the next change of a dynamic list.
    fn poll_input(&mut self) -> Option<Input> {
        None
    }

    /// Returns what distinguishes a dynamic item from earlier ones with the same name.
    fn tag(&self, _item: &str) -> Option<[u64; 2]> {
        None
    }

    /// Called after each change of an item's claim.
    fn holder_changed(
        &mut self,
        _item: &str,
        _before: Option<ItemHolder>,
        _holder: Option<ItemHolder>,
    ) {
    }

    /// Called before this host claims an item. Other nodes can send messages for it from then on.
    fn expect_mail(&self);

    /// Starts an item. `state` is `None` if it was free, or is restarted. Otherwise it is the result
    /// of [`decode`](Self::decode), or `()` if there was nothing to decode.
    fn start(&mut self, item: ItemId, state: Option<AnyState>);

    /// Begins to stop an item.
    fn stop(&mut self, item: ItemId, end: End);

    /// Stops all items, because the host ends.
    fn stop_all(&mut self) -> Done;

    /// Encodes what moves with an item that has stopped. The original stays until the item has
    /// [left](Self::left), or is started again.
    fn pack(&mut self, item: &ItemId) -> Packed;

    /// Decodes as many parts of a packed item as possible.
    fn decode(&self, item: &str, state: &[u8]) -> Decoded;

    /// Called when the previous holder has let go of an item that this host has taken over.
    fn arrived(&mut self, _item: &ItemId) {}

    /// Called when the node of an item's holder has crashed.
    fn holder_crashed(&mut self, _item: &ItemId) {}

    fn left(&mut self, _item: &ItemId, _fate: Fate) {}

    /// Returns a future that completes when further items may begin to move.
    fn ready_for_more(&mut self) -> Done {
        Box::pin(ready(()))
    }

    /// Called before the items are handed over, because the node stops.
    fn begin_to_stop(&mut self);

    /// Asks the server of an item to run empty. It posts `Input::Vacated` if it does.
    fn vacate(&mut self, _item: &ItemId, _urgency: Urgency, _leaving: Option<Leaving>) {}

    /// Returns `true` if an item that has stopped for a move has left messages with its server.
    fn has_mail(&self, _item: &str) -> bool {
        false
    }

    fn remaining(&self) -> Remaining;

    /// Kills what keeps items from moving, because the node must stop soon.
    fn hurry(&mut self) {}

    /// Returns the items that would lose state in a move. They are only moved when the host stops.
    fn pinned(&self) -> SortedSet<ItemId> {
        SortedSet::new()
    }

    /// Returns the items that should only be moved if there are no others.
    fn busy(&self) -> SortedSet<ItemId> {
        SortedSet::new()
    }

    /// Returns how many entities or attempts are still on this node, although their items have left.
    fn residents(&self) -> usize {
        0
    }

    /// Logs that `change` has happened to `items`.
    fn log(&self, change: Change, items: &[ItemId]);

    /// Returns `true` if the server of an item can end without being restarted.
    fn can_finish(&self, _item: &str) -> bool {
        false
    }

    /// Returns the store, if the servers depend on it.
    fn store(&self) -> Option<&Store>;

    /// Returns the function that decodes the stored states, if all servers have the same type.
    fn load_state(&self) -> Option<LoadState> {
        None
    }

    /// Returns `true` if no server can start unless the store has the tables for logs and views.
    fn has_history(&self) -> bool {
        false
    }

    /// Returns the format number of the item's stored state, or `None` if its servers are not
    /// durable.
    fn format(&self, item: &str) -> Option<u32>;

    /// Returns the stored states of the durable servers. Only called if there are such servers.
    fn states(&self) -> Vec<States>;

    /// Handles a message that the host itself does not handle.
    fn handle_info(&mut self, _info: Info) {}

    /// Called after all items were handed over. The future completes when the other hosts no longer
    /// need anything from this host.
    fn finish_handover(&mut self) -> Done {
        Box::pin(ready(()))
    }
}

/// How an item is stopped.
#[derive(Debug, Clone, Copy)]
pub(crate) enum End {
    /// Stop gracefully, for a handover.
    InOrder,
    /// Stop at once, because the given process on another node now has the item's name.
    Evicted(Pid),
}

/// What has become of an item of this host.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Fate {
    HandedOver(Creation),
    /// It was lost in a conflict.
    Lost,
    /// No host is left to take it.
    Released,
    /// An offer has failed. The item is offered again, or taken back.
    Refused,
    /// It was offered to this host, which can no longer be reached, and may have taken it. `Refused`
    /// follows.
    Unconfirmed(Creation),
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
#[derive(Debug)]
pub(crate) struct Decoded {
    /// The part of the item's state that could be decoded.
    pub(crate) state: AnyState,
    /// One error for each server whose state could not be decoded.
    pub(crate) errors: Vec<CallError>,
}

impl Decoded {
    pub(super) fn nothing() -> Self {
        let state = Box::new(());
        let errors = Vec::new();
        Self { state, errors }
    }
}

/// Tells the host that an item no longer runs.
#[derive(Debug)]
pub(crate) struct ItemEnded {
    /// The item.
    pub(crate) item: ItemId,
    /// Whether the item should be started again.
    pub(crate) is_restarted: bool,
    /// Whether the server has handled a message, and has left others for its next process.
    pub(crate) has_progressed: bool,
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
