//! Pure: `HostMessage`, what the hosts of the same name tell each other.

use noex_core::{Creation, Pid};
use noex_registry::ClaimHistory;
use serde::{Deserialize, Serialize};

use super::host_store::HostStore;
use crate::plan::ItemId;

/// A message from one distributed supervisor to another with the same name.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HostMessage {
    pub(super) from: Creation,
    /// The pid of the sender. The receiver may have no other way to learn it, because a stopping
    /// host leaves the process group of the hosts.
    #[serde(default)]
    pub(super) host: Option<Pid>,
    /// The sender's lease, if its reads or writes fail. This is a field instead of a kind of
    /// content, because older releases ignore unknown fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) stalled_lease: Option<u64>,
    /// Replaces `Store` and `Items` for a host of entities. The content is then an empty `Pull`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) all_slots: Option<AllSlots>,
    /// Whether the sender has a dynamic list. Its `Items` are then empty, so that a host with a fixed
    /// list offers it nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_dynamic: bool,
    /// Set with `Items` by a sender that takes the states of nested workers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) takes_worker_states: bool,
    pub(super) content: Content,
}

/// Says that the sender can run all slots of its entity type.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct AllSlots {
    /// The sender's store, if the type is durable.
    pub(super) store: Option<HostStore>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Content {
    /// The items that the sender can run. Sent to each new host.
    Items(Vec<ItemId>),
    /// Offers an item of the sender. The receiver should claim it.
    Offer {
        item: ItemId,
        attempt: u32,
        history: ClaimHistory,
        /// The size of the item's state, which was sent before this offer.
        #[serde(default)]
        state_size: usize,
        /// Whether the receiver has to take the item even if it can't decode the state.
        #[serde(default)]
        is_forced: bool,
        /// Whether the receiver should take the item even if its share does not cover it.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_needed: bool,
        /// The tag of a dynamic child. The receiver refuses the offer if its list has another one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        tag: Option<[u64; 2]>,
    },
    /// The sender refuses an item that the receiver has offered to it.
    Refused { item: ItemId, attempt: u32 },
    /// The sender can't decode the state of this item. A `Refused` message follows.
    StateRefused(ItemId),
    /// The sender has too few items, and asks the receiver to hand over some of these.
    Pull(Vec<ItemId>),
    /// The sender's store. Sent to each new host before `Items`, if the sender has durable servers.
    Store(HostStore),
    /// Asks the receiver to send `Store` and `Items` again. The sender either never received them,
    /// or discarded them while it considered the receiver down.
    Introduce,
    /// The sender could not renew this lease in the store, or could not read or write under it.
    LeaseOverdue(u64),
    /// The reply to `LeaseOverdue`. Sent only if the sender can reach the store, and the lease has
    /// been removed from it.
    LeaseRemoved(u64),
    /// The reply to a message with this `stalled_lease`: the sender has just written and read.
    Wrote(u64),
}
