//! Pure: the settings, inputs and outputs of a [`Placement`](super::Placement).

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use noex_core::sorted::SortedSet;
use noex_core::{Creation, Pid};
use noex_registry::{ClaimHistory, ItemHolder};

use super::host_order::Seed;

/// The id of an item: its cluster-wide name.
pub(crate) type ItemId = Arc<str>;

/// The outputs that have not been polled yet, the oldest first.
pub(super) type Outputs = VecDeque<Output>;

/// The settings of a host.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Settings {
    /// The number of hosts to wait for before the first server is started.
    pub min_hosts: usize,
    /// Whether running servers are moved to hosts that have fewer servers.
    pub rebalances: bool,
    /// How many items a stopping host hands over at a time. Only calls to the items of the current
    /// batch have to wait.
    pub batch_size: usize,
    /// Set if the servers are [asked](Output::Vacate) before they move for balance. Only workers
    /// are.
    pub notice: Option<MoveNotice>,
    /// How many items a host asks for even if there are fewer items than hosts.
    pub load_min: usize,
    /// Whether the items are the slots of an entity type. A share covers no other items.
    pub has_slots: bool,
}

impl Settings {
    /// Returns `true` if the servers are workers, which run empty when they are asked to.
    pub(crate) const fn are_workers(&self) -> bool {
        self.notice.is_some()
    }
}

/// How a worker is asked to run empty before it moves.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MoveNotice {
    /// How long a server tries to run empty.
    pub time: Duration,
    /// Whether a server that is asked a second time must go on until it is empty.
    pub insists: bool,
}

/// An offer from the node `from` to hand over an item to this host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Offer {
    pub from: Creation,
    pub attempt: u32,
    /// The history of the claim after the handover.
    pub history: ClaimHistory,
    /// The size of the item's state, which was sent before the offer.
    pub state_size: usize,
    /// Whether this host has to take the item even if it can't decode the state. See
    /// [`OwnOffer::is_forced`].
    pub is_forced: bool,
    /// See [`OwnOffer::is_needed`].
    pub is_needed: bool,
}

/// An item that this host offers to the node `to`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OwnOffer {
    pub item: ItemId,
    pub to: Creation,
    pub attempt: u32,
    /// Whether `to` has to take the item even without its state, because no other host can decode
    /// the state either.
    pub is_forced: bool,
    /// Whether `to` should take the item beyond its share, because no ordinary host can load one of
    /// its states.
    pub is_needed: bool,
}

#[derive(Debug)]
pub(crate) enum Input {
    /// A dynamic list has a new item. If it has no holder, `first_host` should claim it.
    Added {
        item: ItemId,
        holder: Option<ItemHolder>,
        first_host: Option<Creation>,
    },
    /// The host `to` should claim this item, which has just lost its holder.
    Assigned { item: ItemId, to: Creation },
    /// An item is no longer placed. Its server and its claim are left to the caller.
    Removed { item: ItemId },
    /// It is now known whether an added item would lose state in a move.
    Pinned { item: ItemId, is_pinned: bool },
    /// Skip the backoff of an item.
    RestartNow { item: ItemId },
    /// Another host is up.
    HostUp { node: Creation, seed: Seed },
    /// Another host has reported which items it can run.
    HostItems {
        node: Creation,
        items: SortedSet<ItemId>,
    },
    /// Another host covers this number of slots, or is ordinary.
    HostShare { node: Creation, share: Option<u16> },
    /// The share of this host was set. The items in `pinned` must not be given back.
    OwnShare {
        share: Option<u16>,
        pinned: SortedSet<ItemId>,
    },
    /// Another host has sent a message.
    Heard { node: Creation },
    /// Another host is gone or stopping. `was_lost` is `true` if its node went down.
    HostGone { node: Creation, was_lost: bool },
    /// An item has a new holder, or no longer has one. `was_lost` is `true` if the previous
    /// holder's node went down.
    HolderChanged {
        item: ItemId,
        holder: Option<ItemHolder>,
        was_lost: bool,
    },
    /// This host has lost its claim to an item. The process `winner` now has the item's name.
    Lost { item: ItemId, winner: Pid },
    /// The answer to [`Output::CatchUp`].
    CaughtUp,
    /// The result of [`Output::Claim`] or [`Output::TakeOver`].
    Claimed { item: ItemId, is_claimed: bool },
    /// The server of an item is working off its messages, so its next restart is not delayed more.
    Progressed { item: ItemId },
    /// The server of an item has failed so often that another host should make the next attempt.
    KeepsFailing { item: ItemId },
    /// The server of an item has ended, or has failed to start.
    ServerEnded { item: ItemId, is_restarted: bool },
    /// Other nodes were told that these items are about to move, so callers now wait for the next
    /// holder.
    HandoverAnnounced { items: Vec<ItemId> },
    /// Another host offers an item to this one.
    Offered { item: ItemId, offer: Offer },
    /// Another host has refused an item that this host offered to it, or can't be reached.
    OfferRefused { item: ItemId, attempt: u32 },
    /// The host `by` can't decode the state of an item.
    StateRefused { item: ItemId, by: Creation },
    /// The host `by` has too few items, and asks this host to hand over some of `items`. The items
    /// in `pinned` must not be moved, and those in `busy` only if there are no others.
    Pulled {
        items: Vec<ItemId>,
        by: Creation,
        pinned: SortedSet<ItemId>,
        busy: SortedSet<ItemId>,
    },
    /// The server of an item was asked to run empty, and now waits to be moved.
    Vacated { item: ItemId },
    /// This host can't load the stored state of an item, or may not start it. Hand the item over to
    /// the host `to`.
    Unloadable { item: ItemId, to: Creation },
    /// Hand over all items, because this host is about to stop, or can't reach the store.
    Stop,
    /// Take no more items, and keep the own ones until [`Input::Stop`].
    AwaitTurn,
    /// This stopping host begins no further handover. A caretaker gets what it still has in the end.
    KeepTheRest,
    /// Run items again after [`Input::Stop`].
    Resume,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Output {
    /// Ask all members, and report [`Input::CaughtUp`] after the hosts and holders on their nodes.
    CatchUp,
    /// Claim a free item, and report the result with [`Input::Claimed`].
    Claim(ItemId),
    /// Claim an item that was offered to this host, and report the result with [`Input::Claimed`].
    /// Refuse the offer if the claim fails.
    TakeOver { item: ItemId, offer: Offer },
    /// Refuse the offered item.
    Refuse { item: ItemId, offer: Offer },
    /// Start the server of an item that this host owns.
    Start(ItemId),
    /// Tell all nodes that the server of this item has ended and will not be restarted.
    Finish(ItemId),
    /// Stop a server gracefully, because it moves to another host.
    StopInOrder(ItemId),
    /// Ask a host for a message, and report it with [`Input::Heard`].
    Probe(Creation),
    /// Stop a server at once, because another node owns the item. The process `winner` now has the
    /// item's name.
    Evict { item: ItemId, winner: Pid },
    /// Ask the server of an item to run empty, and report [`Input::Vacated`] if it does.
    Vacate { item: ItemId, insists: bool },
    /// Like [`Output::Vacate`], but the jobs of the server only finish their running steps, and it
    /// may move without them.
    FinishSteps(ItemId),
    /// Make the callers of these items wait for the next holder.
    AnnounceHandover(Vec<ItemId>),
    /// Offer an item, and report [`Input::Lost`] or [`Input::OfferRefused`].
    Offer(OwnOffer),
    /// Stop offering an item, after `attempts` offers, and keep it on this host.
    TakeBack { item: ItemId, attempts: u32 },
    /// Release an item that no other host can run, or take it back if it has messages.
    Release { item: ItemId, attempts: u32 },
    /// Ask the host `from` to hand over some of these items.
    Pull { items: Vec<ItemId>, from: Creation },
    /// Report that the handover is complete: this host has given away every item that another host
    /// can run.
    HandedOver,
}
