//! `EntityTable`: finds the keyed processes of one protocol.

use std::any::Any;
use std::iter::successors;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use super::LocalNode;
use crate::call::CallError;
use crate::event::EventKind;
use crate::flow::Waiting;
use crate::id::{Creation, EncodedKey, KeyedId, Pid};
use crate::report;
use crate::signal::{Encoded, Target};

/// Tracks where the keyed processes of one protocol run. If a message is addressed to a
/// [`Target::Keyed`] on this node, the node passes it to the table of that protocol. No method may
/// block.
pub trait EntityTable: Any + Send + Sync {
    /// Sends a message from this node to the process, either now or as soon as its node is
    /// known.
    ///
    /// # Errors
    /// [`CallError`] if the message was not queued.
    fn send(
        &self,
        node: &LocalNode,
        to: &Arc<KeyedId>,
        message: Encoded,
    ) -> Result<Option<Waiting>, CallError>;

    /// Delivers a message from the node `from` to a process of this node, or fails its calls.
    fn deliver(&self, node: &LocalNode, from: Creation, to: &Arc<KeyedId>, message: Encoded);

    /// Takes back a call of this node that was queued for another node, but never sent. It is sent
    /// again before all messages that the table holds.
    fn take_back(&self, node: &LocalNode, call: Box<EntityCall>);

    /// Called when the session with `peer` is lost, before any signal of the next one is delivered.
    #[doc(hidden)]
    fn session_lost(&self, node: &LocalNode, peer: Creation);

    /// Passes everything that the table still has to other nodes, and waits until they have stopped
    /// sending to this one. Processes that are still busy at `StopMark::Entities` are killed. From
    /// the second call on, the table takes no new messages.
    #[doc(hidden)]
    fn close(&self, node: &LocalNode) -> Pin<Box<dyn Future<Output = ()> + Send>>;

    /// Drops and logs everything that the table still has, because the node ends.
    #[doc(hidden)]
    fn abandon(&self, node: &LocalNode);

    /// Returns `true` if the table refuses further messages for `to` that would have to wait.
    #[doc(hidden)]
    fn is_full(&self, to: &KeyedId) -> bool;

    /// Returns `true` if a message for `to` is known to go to another node.
    #[doc(hidden)]
    fn is_elsewhere(&self, node: &LocalNode, to: &KeyedId) -> bool;

    /// Returns the name of the protocol.
    fn name(&self) -> &'static str;

    /// Returns the number of the table's processes that run on this node.
    fn running(&self) -> usize;

    /// Returns the size of the messages that wait until the node of their receiver is known.
    fn held_bytes(&self) -> usize;

    /// Calls `visit` with the slot, the key and the pid of each process that runs on this node. The
    /// slot is locked meanwhile, so `visit` must not send messages.
    fn for_each(&self, visit: &mut dyn FnMut(u16, &EncodedKey, Pid));
}

/// A copy of a call that is queued for a keyed process of another node. It is needed if the
/// connection breaks before the call is sent.
#[derive(Debug)]
#[non_exhaustive]
pub struct EntityCall {
    /// The receiver.
    pub to: Arc<KeyedId>,
    /// The call.
    pub message: Encoded,
    /// When the call was queued. Its timeout is measured from this time.
    pub since: Instant,
}

impl EntityCall {
    /// Copies a call that is being queued. Returns `None` if `to` has no key.
    #[must_use]
    #[inline]
    pub fn copy(to: &Target, message: &Encoded, now: fn() -> Instant) -> Option<Box<Self>> {
        let Target::Keyed { id, .. } = to else {
            return None;
        };
        Some(Box::new(Self {
            to: Arc::clone(id),
            message: message.clone(),
            since: now(),
        }))
    }
}

/// The tables of a node, by protocol. A linked list that only grows, so that a call can read it
/// without a lock. A linear search is fast enough, because a program has few tables.
#[derive(Default)]
pub(super) struct KeyedTables(OnceLock<Box<Entry>>);

struct Entry {
    protocol: u64,
    table: Arc<dyn EntityTable>,
    next: KeyedTables,
}

impl KeyedTables {
    #[inline]
    fn entries(&self) -> impl Iterator<Item = &Entry> {
        successors(self.0.get(), |entry| entry.next.0.get()).map(Box::as_ref)
    }
}

impl LocalNode {
    /// Returns the table of this protocol. If there is none, `make` creates it.
    #[doc(hidden)]
    #[inline]
    pub fn entity_table(
        &self,
        protocol: u64,
        make: impl Fn() -> Arc<dyn EntityTable>,
    ) -> &dyn EntityTable {
        self.find_or_add_table(protocol, &make)
    }

    /// Returns the table of this protocol, if it exists.
    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub fn existing_entity_table(&self, protocol: u64) -> Option<&dyn EntityTable> {
        let mut entries = self.inner().keyed_tables.entries();
        Some(&*entries.find(|entry| entry.protocol == protocol)?.table)
    }

    /// Logs that a message to `to` has failed, because it can't leave this node.
    #[doc(hidden)]
    #[cold]
    pub fn report_local_message(&self, to: &KeyedId) {
        let is_child = to.protocol == KeyedId::UNLISTED_PROTOCOL;
        let server = match self.existing_entity_table(to.protocol) {
            Some(table) if !is_child => table.name().into(),
            Some(_) | None => String::from_utf8_lossy(&to.key.0),
        };
        report!(
            warn,
            self,
            EventKind::ProgrammingError,
            server = &*server,
            "a local message can't reach a server on another node: remove `local` and `NodeLocal` \
             from the messages of a distributed child or an entity, or use a local supervisor"
        );
    }

    #[inline]
    fn find_or_add_table(
        &self,
        protocol: u64,
        make: &dyn Fn() -> Arc<dyn EntityTable>,
    ) -> &dyn EntityTable {
        let mut tables = &self.inner().keyed_tables;
        loop {
            let entry = tables.0.get_or_init(|| {
                Box::new(Entry {
                    protocol,
                    table: make(),
                    next: KeyedTables::default(),
                })
            });
            if entry.protocol == protocol {
                return &*entry.table;
            }
            tables = &entry.next;
        }
    }

    /// Returns the tables of all entity types that this node hosts or has called.
    #[doc(hidden)]
    pub fn entity_tables(&self) -> impl Iterator<Item = &dyn EntityTable> {
        self.inner()
            .keyed_tables
            .entries()
            .filter(|entry| entry.protocol != KeyedId::UNLISTED_PROTOCOL)
            .map(|entry| &*entry.table)
    }

    /// Returns all tables, including that of [`KeyedId::UNLISTED_PROTOCOL`].
    #[doc(hidden)]
    pub fn all_tables(&self) -> impl Iterator<Item = &dyn EntityTable> {
        self.inner()
            .keyed_tables
            .entries()
            .map(|entry| &*entry.table)
    }

    /// Gives a call that was queued for the node `lost`, but never sent, back to its table.
    /// If its caller sent it again instead, later messages could overtake it. Several calls must be
    /// given back in reverse order. Returns `false` if the call was not taken.
    #[doc(hidden)]
    pub fn take_back_entity_call(&self, lost: Creation, call: Box<EntityCall>) -> bool {
        let me = self.creation();
        let pending = &self.inner().pending;
        if let Some(table) = self.existing_entity_table(call.to.protocol)
            && let Some(own) = call.message.own_call()
            && own.node == me
            && pending.redirect(own.call, lost, me)
        {
            table.take_back(self, call);
            return true;
        }
        false
    }

    /// Returns `true` if a message for `target` may be delivered without leaving this node.
    #[cold]
    pub(crate) fn may_be_local(&self, target: &Target) -> bool {
        match self.keyed_table_of(target) {
            Some((table, id)) => !table.is_elsewhere(self, id),
            None => target.creation() == self.creation(),
        }
    }

    /// If `target` has a key that this node has to look up, returns its table and its id.
    #[doc(hidden)]
    pub fn keyed_table_of<'a>(
        &self,
        target: &'a Target,
    ) -> Option<(&dyn EntityTable, &'a Arc<KeyedId>)> {
        let Target::Keyed { node, id } = target else {
            return None;
        };
        if *node != self.creation() {
            return None;
        }
        Some((self.existing_entity_table(id.protocol)?, id))
    }
}
