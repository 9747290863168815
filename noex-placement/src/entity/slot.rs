//! Pure: `Slot`, which routes the messages for one slot and tracks its processes on this node.

use std::hash::BuildHasher;

use foldhash::fast::RandomState;
use hashbrown::HashTable;
use noex_core::id::EncodedKey;
use noex_core::{Creation, ExitReason, Pid};
use noex_registry::ItemHolder;
use slab::Slab;

/// Where a message goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    /// To a process of this node.
    Here,
    /// To another node.
    Node(Creation),
    /// The message is queued on this node until the slot has a node that can receive it.
    Hold,
    /// The message is refused, because its sender's node does not know yet that the slot has moved.
    /// If the message were forwarded, later messages from the same sender could overtake it.
    Refuse,
}

impl Route {
    /// Returns `true` if a message with this route waits. `is_behind_others` says whether earlier
    /// messages for its slot are held.
    pub(crate) const fn must_wait(self, is_behind_others: bool) -> bool {
        match self {
            Self::Hold => true,
            Self::Node(_) => is_behind_others,
            // Held local messages must not block held messages from other nodes. Once the slot is
            // open, new messages from those nodes are delivered at once, and would overtake them.
            Self::Here | Self::Refuse => false,
        }
    }
}

/// This node's view of one slot. `P` is the type of a process handle.
pub(crate) struct Slot<P> {
    holder: Option<ItemHolder>,
    /// Whether this node runs the entities of the slot.
    is_open: bool,
    /// The processes that have not ended, with their keys. The index in the slab is the *number* of
    /// a process.
    processes: Slab<(EncodedKey, P)>,
    /// Maps each key to the process that receives its new messages, as an index into `processes`.
    /// The table stores only the indices, not the keys. This saves memory, because up to half of
    /// its buckets are empty.
    current: HashTable<u32>,
    hasher: RandomState,
}

impl<P: Clone> Slot<P> {
    pub(crate) fn new() -> Self {
        Self {
            holder: None,
            is_open: false,
            processes: Slab::new(),
            current: HashTable::new(),
            hasher: RandomState::default(),
        }
    }

    /// Adds a process for a key that has no current process. Returns the number of the new process.
    pub(crate) fn insert(&mut self, key: EncodedKey, process: P) -> u32 {
        let hash = self.hasher.hash_one(&key);
        let number = self.processes.insert((key, process));
        let number = u32::try_from(number).expect("memory limits the number of processes");
        let hash_of = |number: &u32| self.hasher.hash_one(&self.processes[*number as usize].0);
        self.current.insert_unique(hash, number, hash_of);
        number
    }

    /// Stops routing new messages to a process. Returns `true` if it was the current process for
    /// its key.
    pub(crate) fn retire(&mut self, number: u32) -> bool {
        let hash = self.hasher.hash_one(self.key(number));
        let entry = self.current.find_entry(hash, |it| *it == number);
        entry.map(|entry| entry.remove()).is_ok()
    }

    /// Forgets a process that has ended.
    pub(crate) fn remove(&mut self, number: u32) {
        self.retire(number);
        self.processes.remove(number as usize);
        if self.processes.is_empty() {
            (self.processes, self.current) = Default::default();
        }
    }

    /// Records the holder, which comes with the process that has the slot's name. If the processes
    /// on this node, `me`, must end at once, returns their exit reason.
    pub(crate) fn holder_changed(
        &mut self,
        holder: Option<(ItemHolder, Pid)>,
        me: Creation,
        is_up: impl Fn(Creation) -> bool,
    ) -> Option<ExitReason> {
        let before = std::mem::replace(&mut self.holder, holder.map(|it| it.0));
        if self.is_open {
            let (holder, winner) = holder?;
            return (holder.node != me).then_some(ExitReason::NameConflict(winner));
        }
        // Entities that are still busy here after a handover are killed if the node that waits for
        // their states is down. The slot's next holder starts them again.
        (self.len() > 0 && !is_up(before?.node)).then_some(ExitReason::Killed)
    }

    /// Opens the slot. Returns `false` if this node, `me`, has lost its claim in the meantime.
    pub(crate) fn open(&mut self, me: Creation) -> bool {
        self.is_open = self.holder.is_some_and(|it| it.node == me);
        self.is_open
    }

    /// Closes the slot, so that its processes get no new messages. Returns the processes that were
    /// receiving messages until now.
    pub(crate) fn close(&mut self) -> Vec<(EncodedKey, P)> {
        self.is_open = false;
        let mut numbers: Vec<u32> = self.current.drain().collect();
        // Sort, because the order of a hash table is random, and tests with the same seed must be
        // reproducible.
        numbers.sort_unstable();
        let entry = |number| self.processes[number as usize].clone();
        numbers.into_iter().map(entry).collect()
    }

    /// Returns the current process for a key.
    #[inline]
    pub(crate) fn find(&self, key: &EncodedKey) -> Option<&P> {
        let hash = self.hasher.hash_one(key);
        let number = self.current.find(hash, |it| self.key(*it) == key)?;
        Some(&self.processes[*number as usize].1)
    }

    pub(crate) fn key(&self, number: u32) -> &EncodedKey {
        &self.processes[number as usize].0
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = &(EncodedKey, P)> {
        self.processes.iter().map(|(_, entry)| entry)
    }

    pub(crate) fn len(&self) -> usize {
        self.processes.len()
    }

    /// Returns all processes that have not ended.
    pub(crate) fn processes(&self) -> impl Iterator<Item = &P> {
        self.processes.iter().map(|(_, (_, process))| process)
    }

    /// Returns the route for a message sent by this node, `me`.
    #[inline]
    pub(crate) fn outgoing_route(&self, me: Creation) -> Route {
        match self.holder {
            Some(holder) if holder.is_draining || holder.is_arriving => Route::Hold,
            _ if self.is_open => Route::Here,
            Some(holder) if holder.node != me => Route::Node(holder.node),
            Some(_) | None => Route::Hold,
        }
    }

    /// Returns the route for a message that another node has sent to this node, `me`.
    pub(crate) fn incoming_route(&self, me: Creation) -> Route {
        match self.holder {
            // During a handover, the slot stays open until all nodes have stopped sending to it.
            _ if self.is_open => Route::Here,
            // The host on this node has claimed the slot, and is about to open it.
            Some(holder) if holder.node == me && !holder.is_draining => Route::Hold,
            Some(_) | None => Route::Refuse,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Route::{Here, Hold, Node, Refuse};
    use super::*;

    #[test]
    fn routes_follow_a_slot_from_its_claim_to_its_handover() {
        let (me, other) = (Creation::from_bits(1), Creation::from_bits(2));
        for (holder, is_open, routes) in [
            (None, false, (Hold, Refuse)),
            (Some((me, false)), false, (Hold, Hold)),
            (Some((me, false)), true, (Here, Here)),
            (Some((me, true)), true, (Hold, Here)),
            (Some((me, true)), false, (Hold, Refuse)),
            (Some((other, false)), false, (Node(other), Refuse)),
            (Some((other, true)), false, (Hold, Refuse)),
        ] {
            let holder = holder.map(|(node, is_draining)| ItemHolder::new(node, is_draining));
            let slot = Slot::<()> {
                holder,
                is_open,
                ..Slot::new()
            };
            assert_eq!((slot.outgoing_route(me), slot.incoming_route(me)), routes);
        }
    }

    #[test]
    fn entities_end_if_their_open_slot_is_lost_or_the_heir_of_their_states_is_down() {
        let [me, other] = [1, 2].map(Creation::from_bits);
        let claim = |node| Some((ItemHolder::new(node, false), Pid::new(node, 1)));
        let mut slot = Slot::new();
        assert!(!slot.open(me));
        assert_eq!(slot.holder_changed(claim(me), me, |_| true), None);
        assert!(slot.open(me));
        slot.insert(EncodedKey::from(&b"key"[..]), ());
        assert_eq!(slot.holder_changed(claim(me), me, |_| true), None);
        let conflict = Some(ExitReason::NameConflict(Pid::new(other, 1)));
        assert_eq!(slot.holder_changed(claim(other), me, |_| true), conflict);
        slot.close();
        assert_eq!(slot.holder_changed(claim(other), me, |_| true), None);
        let killed = Some(ExitReason::Killed);
        assert_eq!(slot.holder_changed(None, me, |it| it == me), killed);
    }

    #[test]
    fn the_end_of_a_retired_process_does_not_affect_the_next_one() {
        let (mut slot, key) = (Slot::new(), EncodedKey::from(&b"key"[..]));
        let old = slot.insert(key.clone(), "old");
        assert!(slot.retire(old));
        assert_eq!(slot.find(&key), None);
        slot.insert(key.clone(), "new");
        slot.remove(old);
        assert_eq!(slot.find(&key), Some(&"new"));
    }
}
