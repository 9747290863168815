//! `Common`: the data of a table that all of its slots share.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Instant;

use noex_core::sorted::SortedSet;
use noex_core::{CallError, Creation, LocalNode, Pid};
use noex_durable::Store;
use parking_lot::{Mutex, RwLock};

use super::kind::StateKind;
use super::search::Search;
use crate::courier::SLOTS;
use crate::entity::address::host_name;
use crate::memory::Gate;

/// The data of a table that all of its slots share.
pub(crate) struct Common {
    pub(crate) name: &'static str,
    pub(crate) host_name: String,
    kind: StateKind,
    /// The node that takes the messages for each slot, or 0.
    holders: Box<[AtomicU64]>,
    pub(crate) host: RwLock<Option<Pid>>,
    /// Whether this node hosts the entity type, or has done so.
    pub(crate) is_host: AtomicBool,
    /// Whether residents can't stay, because this node stops or is no host.
    pub(crate) must_go: AtomicBool,
    /// When the node began to stop.
    pub(crate) stopping: Mutex<Option<Instant>>,
    /// Whether the node has killed its busy entities, and only has time for the last moves.
    pub(crate) is_overdue: AtomicBool,
    pub(crate) limit: AtomicUsize,
    pub(crate) running: AtomicUsize,
    /// The number of handovers that wait for children with global names.
    pub(crate) awaiting_children: AtomicUsize,
    /// The size of the casts that wait because of the limit.
    pub(crate) limited_bytes: Arc<AtomicUsize>,
    /// The size of the casts that wait for keys that keep failing to start.
    pub(crate) failing_bytes: Arc<AtomicUsize>,
    /// Where and when an idle entity is looked for next.
    pub(crate) next_search: Mutex<Search>,
    /// The same for the idle stops that the default memory limit brings forward. Fewer entities
    /// qualify for these, so their failed searches say nothing about the others.
    pub(crate) early_search: Mutex<Search>,
    /// The gate of the node's memory limit. Only set for a durable type.
    pub(crate) memory: Option<Arc<Gate>>,
    /// How often this node has stored messages while no node hosted the type, and not logged it
    /// yet.
    pub(crate) unhosted: AtomicU64,
    /// The holders that seemed to have no store, and were asked again.
    asked_again: Mutex<SortedSet<Creation>>,
}

impl Common {
    pub(crate) fn new(name: &'static str, kind: StateKind, node: &LocalNode) -> Self {
        let host_name = host_name(name);
        let memory = match kind {
            StateKind::Durable => Some(Gate::of(node)),
            StateKind::Local | StateKind::Movable => None,
        };
        Self {
            name,
            kind,
            holders: (0..SLOTS).map(|_| AtomicU64::new(0)).collect(),
            host: RwLock::new(None),
            is_host: AtomicBool::new(false),
            must_go: AtomicBool::new(true),
            stopping: Mutex::new(None),
            is_overdue: AtomicBool::new(false),
            limit: AtomicUsize::new(usize::MAX),
            running: AtomicUsize::new(0),
            awaiting_children: AtomicUsize::new(0),
            limited_bytes: Arc::default(),
            failing_bytes: Arc::default(),
            next_search: Mutex::default(),
            early_search: Mutex::default(),
            memory,
            unhosted: AtomicU64::new(0),
            asked_again: Mutex::default(),
            host_name,
        }
    }

    #[inline]
    pub(crate) fn holder(&self, slot: u16) -> Option<Creation> {
        let bits = self.holders[usize::from(slot)].load(Ordering::Acquire);
        if bits == 0 {
            None
        } else {
            Some(Creation::from_bits(bits))
        }
    }

    pub(crate) fn set_holder(&self, slot: u16, holder: Option<Creation>) {
        let bits = match holder {
            Some(node) => node.bits(),
            None => 0,
        };
        self.holders[usize::from(slot)].store(bits, Ordering::Release);
    }

    /// Returns `true` if the entities keep their states when they move, which durable ones do too.
    pub(crate) fn is_movable(&self) -> bool {
        self.kind != StateKind::Local
    }

    pub(crate) fn is_durable(&self) -> bool {
        self.kind == StateKind::Durable
    }

    pub(crate) fn host(&self) -> Option<Pid> {
        *self.host.read()
    }

    pub(crate) fn running(&self) -> usize {
        self.running.load(Ordering::SeqCst)
    }

    pub(crate) fn must_go(&self) -> bool {
        self.must_go.load(Ordering::SeqCst)
    }

    /// Returns `true` if the node does not use these entities, because of a node with another
    /// store.
    pub(crate) fn is_refused(&self, node: &LocalNode) -> bool {
        self.store(node)
            .is_some_and(|store| store.conflicts().refuses_entities(self.name))
    }

    /// Fails if this node has a store for these entities, and `holder` is not known to have the
    /// same one or none. After [`CallError::NoConnection`], the message is held until that is
    /// known, or until the slot has another holder.
    pub(crate) fn check_store(&self, node: &LocalNode, holder: Creation) -> Result<(), CallError> {
        let Some(store) = self.store(node) else {
            return Ok(());
        };
        if store.conflicts().refuses_entities(self.name) {
            return Err(CallError::NoHost);
        }
        let is_for_entities = self.host().is_some() || store.conflicts().had_states_of(self.name);
        if is_for_entities
            && !store.conflicts().is_used_by(node, holder)
            && !self.has_no_store(node, &store, holder)
        {
            return Err(CallError::NoConnection { sent: false });
        }
        Ok(())
    }

    /// Returns `true` if `holder` has no store, because the type is not durable in its program.
    fn has_no_store(&self, node: &LocalNode, store: &Store, holder: Creation) -> bool {
        // Locked first, so that no thread takes the old answer for that to the second question.
        let mut asked_again = self.asked_again.lock();
        if !store.conflicts().is_silent(holder) {
            return false;
        }
        if asked_again.contains(&holder) {
            return true;
        }
        // The node may have opened a store between its last answer and the start of its host.
        store.conflicts().forget_silence(holder);
        asked_again.retain(|other| node.node_of(*other).is_some());
        asked_again.insert(holder);
        false
    }

    /// Returns the store of the node, if it has one and the entities are durable.
    fn store(&self, node: &LocalNode) -> Option<Arc<Store>> {
        if self.is_durable() {
            node.extension::<Store>()
        } else {
            None
        }
    }
}
