//! `Seats`, `Moves` and `Occupants`: the traits through which a courier reaches the entities or
//! children of its own node. They differ in the locks that the courier holds when it calls them.

use std::time::Instant;

use bytes::Bytes;
use noex_core::id::{EncodedKey, KeyedId};
use noex_core::{CallError, Creation, LocalNode, Pid};

use super::{Courier, Held, Key, KeyMessage};

/// The servers of one node to which a courier delivers. In these methods, an item is given by its
/// slot and its name. The name is empty for a slot of entities.
///
/// The courier may call these methods under the lock of a route, so that no message overtakes
/// another one. So they must not touch a route, change the registry, or run code of the user. They
/// return a message that has to fail, and the courier fails it after it has released the lock.
pub(crate) trait Seats: Moves + Occupants + Send + Sync + 'static {
    /// Returns the node that takes the messages for an item. `None` while the item moves.
    fn holder(&self, slot: u16, name: &[u8]) -> Option<Creation>;

    /// Returns `false` if this node is known to run no items.
    fn may_be_host(&self) -> bool;

    /// Returns `true` if this node takes the messages for an item.
    fn is_open(&self, node: &LocalNode, slot: u16, name: &[u8]) -> bool;

    /// Returns `true` if `pid` runs the server `to`, even if it is exiting.
    fn is_process_of(&self, node: &LocalNode, to: &KeyedId, pid: Pid) -> bool;

    /// Takes a message for an item of this node.
    fn accept(&self, courier: &Courier, node: &LocalNode, held: Held) -> Result<(), Box<Refused>>;

    /// Checks that a message may go to `holder`. After [`CallError::NoConnection`], it waits.
    fn may_send(&self, node: &LocalNode, to: &KeyedId, holder: Creation) -> Result<(), CallError>;

    /// Returns `true` if the calls to an item without a holder fail, and only casts wait.
    fn refuses_calls(&self, name: &[u8]) -> bool;

    /// Returns `true` if the item is known to have no holder because its node was lost.
    fn has_lost_holder(&self, node: &LocalNode, item: &Key) -> bool;

    /// Makes sure that the item is [visited](Courier::visit_soon) when it gets a holder. Fails if it
    /// will never get one.
    fn await_holder(
        &self,
        courier: &Courier,
        node: &LocalNode,
        item: &Key,
    ) -> Result<(), CallError>;
}

/// The steps by which the servers move between nodes.
///
/// The courier holds no lock when it calls these methods. So they may lock routes and run code of the
/// user, once they have released their own locks.
pub(crate) trait Moves {
    /// Keeps a call of the running process and the handover of `to` from waiting for each other.
    fn before_call(
        &self,
        courier: &Courier,
        node: &LocalNode,
        to: &KeyedId,
    ) -> Result<(), CallError>;

    /// Takes a message that the holder of its slot has forwarded.
    fn accept_forwarded(&self, courier: &Courier, node: &LocalNode, held: Held);

    /// Takes a message from the mailbox of a key that is arriving from the node `from`.
    fn accept_earlier(&self, courier: &Courier, node: &LocalNode, from: Creation, held: Held);

    /// Handles what the node `from` says about a key.
    fn handle(&self, courier: &Courier, node: &LocalNode, from: Creation, message: KeyMessage);

    /// Does the work that is due in a slot. Returns when to call this again.
    fn visit(&self, courier: &Courier, node: &LocalNode, slot: u16) -> Option<Instant>;

    /// Repeats the steps that may have been lost with the session to `peer`.
    fn session_lost(&self, courier: &Courier, node: &LocalNode, peer: Creation);

    /// Returns the keys of these slots that are on this node, or `None` while one of them moves
    /// to another node than `asker`.
    fn residents(&self, slots: &[u16], asker: Creation) -> Option<Vec<Key>>;

    /// Removes what this node keeps of a child, as a caretaker.
    fn take(&self, child: &Key) -> Option<Bytes>;
}

/// All servers of the node together: how they are listed, and how they end when the node stops.
///
/// The courier holds no lock when it calls these methods.
pub(crate) trait Occupants {
    /// Returns the number of running entities.
    fn running(&self) -> usize;

    /// Calls `visit` with the slot, the key and the pid of each entity, under the lock of that slot.
    fn for_each(&self, visit: &mut dyn FnMut(u16, &EncodedKey, Pid));

    /// Returns what still has to leave this node.
    fn left(&self) -> Left;

    /// Kills the entities, because their node stops.
    fn kill(&self, node: &LocalNode);

    /// Drops the states that are left, and returns the messages.
    fn abandon(&self, node: &LocalNode) -> Vec<Held>;
}

/// A message that was not taken.
pub(crate) enum Refused {
    /// Its item is not on this node now.
    NotHere(Held),
    /// It must fail with this error.
    Failed(Held, CallError),
}

impl Refused {
    /// Returns the message with its error, for a caller that can't try again elsewhere.
    pub(crate) fn into_failure(self) -> (Held, CallError) {
        match self {
            Self::NotHere(held) => (held, CallError::NoProcess),
            Self::Failed(held, error) => (held, error),
        }
    }
}

/// What still has to leave a node that stops.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Left {
    /// Whether there is something for an item that has a holder.
    pub(crate) for_holders: bool,
    /// Whether there is something for an item that has none.
    pub(crate) for_caretaker: bool,
}
