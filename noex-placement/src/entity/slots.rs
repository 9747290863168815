//! `Slots`: opens and closes the slots that the host of this node owns.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use noex_core::node::EntityTable;
use noex_core::{EventKind, ExitReason, LocalNode, Pid, report, task};
use noex_gen_server::Store;
use noex_gen_server::durable::{format_of, is_durable};
use noex_gen_server::store::States;
use noex_supervisor::parts::AnyState;
use tokio::task::JoinHandle;
use tokio::task::coop::consume_budget;
use tokio::time::timeout;

use super::alarms::start_due;
use super::closing::{STOP_TIMEOUT, collect_states, wait_for_durable};
use super::key::SLOTS;
use super::late_state::{self, LateStates};
use super::names::{slot_name, slot_of};
use super::table::{Hosting, Table};
use super::{Entity, slot_state};
use crate::host::{Change, Decoded, Done, End, ItemEnded, Servers};
use crate::log_target::entity::SLOTS as LOG;
use crate::plan::ItemId;

/// The slots of an entity type on this node. The host, a distributed supervisor, starts and stops
/// each slot as one item.
pub(crate) struct Slots<E: Entity> {
    node: LocalNode,
    host: Pid,
    table: Arc<Table<E>>,
    /// The slots that were started, and not stopped since then.
    started: BTreeSet<ItemId>,
    late_states: LateStates,
    /// How many entities this host has handed over since it started.
    handed_over: usize,
    /// The store, and the task that scans it for alarms. Both are `None` unless the entity type is
    /// durable.
    store: Option<Store>,
    alarms: Option<JoinHandle<()>>,
}

impl<E: Entity> Slots<E> {
    pub(crate) fn new(
        node: &LocalNode,
        table: &Table<E>,
        hosting: Hosting<E>,
        store: Option<Store>,
    ) -> Self {
        let host = hosting.host;
        table.set_hosting(Some(hosting));
        let alarms = |store| task::spawn(node, start_due(node.clone(), table.to_arc(), store));
        Self {
            node: node.clone(),
            host,
            table: table.to_arc(),
            started: BTreeSet::new(),
            late_states: LateStates::new(host),
            handed_over: 0,
            alarms: store.clone().map(alarms),
            store,
        }
    }
}

impl<E: Entity> Servers for Slots<E> {
    fn items(&self) -> Vec<ItemId> {
        (0..SLOTS).map(slot_name::<E>).collect()
    }

    fn store(&self) -> Option<&Store> {
        self.store.as_ref()
    }

    fn format(&self, _item: &str) -> Option<u32> {
        format_of::<E>()
    }

    fn states(&self) -> Vec<States> {
        let (kind, name) = (E::protocol().into(), None);
        vec![States { kind, name }]
    }

    fn start(&mut self, item: ItemId, state: Option<AnyState>) {
        let moved = state.map(|state| *state.downcast().expect("`decode` has returned it"));
        self.table
            .open(&self.node, slot_of(&item), moved.unwrap_or_default());
        self.started.insert(item);
    }

    fn stop(&mut self, item: ItemId, end: End) {
        if !self.started.remove(&item) {
            return;
        }
        let leaving = match (end, E::STATE_CODEC) {
            (End::InOrder, Some(_)) => self.table.close(slot_of(&item), &ExitReason::Moved),
            (End::InOrder, None) => self.table.close(slot_of(&item), &ExitReason::Shutdown),
            // The registry has already notified the table of the new holder, and the table has
            // stopped the entities.
            (End::Evicted(_), _) => Vec::new(),
        };
        self.handed_over += leaving.len();
        let (node, host, late_states) = (self.node.clone(), self.host, self.late_states.clone());
        // The task can be detached, because it only waits for the entities until a deadline.
        drop(task::spawn(&self.node, async move {
            let state = if is_durable::<E>() {
                wait_for_durable(&node, leaving, &late_states).await;
                Bytes::new()
            } else {
                collect_states(&node, leaving, &late_states).await
            };
            let ended = ItemEnded {
                item,
                is_restarted: true,
                state,
                cause: None,
            };
            ended.post(&node, host);
        }));
    }

    fn stop_all(&mut self) -> Done {
        let (node, table) = (self.node.clone(), Arc::clone(&self.table));
        let (entity, count) = (E::protocol(), table.running());
        if count > 0 && E::STATE_CODEC.is_some() && !is_durable::<E>() {
            report!(
                target: LOG, warn, self.node, EventKind::StateLost, entity, count,
                "entities were not handed over: stopping them and dropping their states"
            );
        }
        Box::pin(async move {
            let mut leaving = Vec::new();
            for slot in 0..SLOTS {
                leaving.extend(table.close(slot, &ExitReason::Shutdown));
                consume_budget().await;
            }
            let ended = async {
                for entity in leaving {
                    let _no_state = entity.state.await;
                    // Also wait for the process to exit, because a durable entity may still have to
                    // send its last replies and casts.
                    node.ended(entity.pid).await;
                }
            };
            if timeout(STOP_TIMEOUT, ended).await.is_err() {
                let count = table.running();
                tracing::warn!(
                    target: LOG, entity, count, "entities did not stop in time: killing them"
                );
            }
        })
    }

    fn decode(&self, _item: &str, state: &[u8]) -> Decoded {
        slot_state::decode::<E>(state)
    }

    fn pinned(&self) -> BTreeSet<ItemId> {
        let is_pinned =
            |item: &&ItemId| E::STATE_CODEC.is_none() && self.table.has_entities(slot_of(item));
        self.started.iter().filter(is_pinned).cloned().collect()
    }

    fn log(&self, change: Change, items: &[ItemId]) {
        let (entity, slots) = (E::protocol(), items.len());
        let states = if is_durable::<E>() {
            "their stored"
        } else {
            "new"
        };
        match change {
            Change::Claimed => report!(
                target: LOG, info, self.node, EventKind::ChildrenClaimed, entity, slots,
                "taking slots that are new or have lost their node: their entities start here with \
                 {states} states"
            ),
            Change::Leaving => {
                tracing::debug!(target: LOG, entity, slots, "moving slots to other nodes");
            }
            Change::TakenOver => {
                tracing::info!(target: LOG, entity, slots, "took over slots from another node");
            }
            // Nothing to log here: the table logs how many entities it has stopped.
            Change::Lost(_) => {}
        }
    }

    fn discard(&self, state: &[u8]) {
        slot_state::keepers(state).for_each(late_state::release);
    }

    fn finish_handover(&self) -> Done {
        let (entity, moved_since_start) = (E::protocol(), self.handed_over);
        let (is_complete, late_states) = (self.started.is_empty(), self.late_states.clone());
        Box::pin(async move {
            late_states.all_released().await;
            if is_complete {
                tracing::info!(
                    target: LOG,
                    entity,
                    moved_since_start,
                    "all entities have left this node"
                );
            }
        })
    }
}

/// Kills the remaining entities. This runs before the registry releases the host's claims on the
/// slots, even if the host is killed.
impl<E: Entity> Drop for Slots<E> {
    fn drop(&mut self) {
        self.alarms.iter().for_each(JoinHandle::abort);
        self.table.set_hosting(None);
        (0..SLOTS).for_each(|slot| self.table.kill(slot));
    }
}

impl<E: Entity> fmt::Debug for Slots<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Slots({})", E::protocol())
    }
}
