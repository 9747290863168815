//! `Slots`: opens and closes the slots that the host of this node holds.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use noex_core::codec::{decode_value, encode_value};
use noex_core::id::EncodedKey;
use noex_core::node::EntityTable;
use noex_core::process::Contained;
use noex_core::{CallError, EventKind, ExitReason, LocalNode, Pid, report, task};
use noex_gen_server::Store;
use noex_gen_server::moving::{LastState, decode_state};
use noex_gen_server::store::{format_of, is_durable};
use noex_supervisor::parts::AnyState;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot::error::TryRecvError;
use tokio::task::JoinHandle;
use tokio::task::coop::consume_budget;
use tokio::time::error::Elapsed;
use tokio::time::{Instant, timeout, timeout_at};

use super::Entity;
use super::alarms::start_due;
use super::key::SLOTS;
use super::late_state::{self, LateStates};
use super::life::Origin;
use super::table::{Hosting, Leaving, Table, slot_name};
use crate::host::{Change, Decoded, Done, End, ItemEnded, Servers};
use crate::log_target::entity::SLOTS as LOG;
use crate::plan::ItemId;

/// How long a slot waits for its entities to end before it moves without them: a fixed time, plus a
/// time per entity.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(100);
const CLOSE_TIMEOUT_PER_ENTITY: Duration = Duration::from_micros(200);

/// How much longer a moving slot waits for entities that are already running `terminate`.
const TERMINATE_TIMEOUT: Duration = Duration::from_secs(1);

/// How long the entities have to stop when their host ends.
const STOP_TIMEOUT: Duration = Duration::from_millis(4_500);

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

/// The state that is sent when a slot moves to another host: the key and state of each entity.
type SlotState = Vec<(Bytes, EntityState)>;

#[derive(Serialize, Deserialize)]
enum EntityState {
    Encoded(Bytes),
    /// The entity is still busy. Contains the pid of the keeper, the process from which the state
    /// can be fetched later.
    Late(Pid),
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
        let mut errors = Vec::new();
        let entities = decode_value::<SlotState>(state).map_err(|error| errors.push(error));
        let decode = |(key, state): (Bytes, EntityState)| {
            let origin = match state {
                EntityState::Encoded(bytes) => decode_state::<E>(&bytes)
                    .map(Contained::new)
                    .map(Origin::Moved),
                EntityState::Late(keeper) => Ok(Origin::Late(keeper)),
            };
            let key = EncodedKey::from(&*key);
            let with_key = |error| match error {
                CallError::Codec(text) => CallError::Codec(format!("key {key:?}: {text}").into()),
                other => other,
            };
            let origin = origin.map_err(|error| errors.push(with_key(error))).ok()?;
            Some((key, origin))
        };
        let moved: Vec<_> = entities.into_iter().flatten().filter_map(decode).collect();
        Decoded {
            state: Some(Box::new(moved)),
            errors,
        }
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
        for (_, state) in decode_value::<SlotState>(state).into_iter().flatten() {
            if let EntityState::Late(keeper) = state {
                late_state::release(keeper);
            }
        }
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

fn slot_of(item: &str) -> u16 {
    let number = item.rsplit('/').next().and_then(|it| it.parse().ok());
    number.expect("the host only runs its own items")
}

/// Waits for the entities of a closed slot to end, and returns their states as an encoded
/// `SlotState`.
async fn collect_states(
    node: &LocalNode,
    leaving: Vec<Leaving>,
    late_states: &LateStates,
) -> Bytes {
    let count = u32::try_from(leaving.len()).unwrap_or(u32::MAX);
    let deadline = Instant::now() + CLOSE_TIMEOUT + CLOSE_TIMEOUT_PER_ENTITY * count;
    let mut states = SlotState::with_capacity(leaving.len());
    for mut entity in leaving {
        let key = Bytes::copy_from_slice(&entity.key.0);
        let mut ended = wait(&mut entity.state, deadline).await;
        let is_terminating = || {
            node.process_info(entity.pid)
                .is_none_or(|it| it.mailbox.len == 0)
        };
        if ended.is_err() && is_terminating() {
            ended = wait(&mut entity.state, deadline + TERMINATE_TIMEOUT).await;
        }
        let state = match ended {
            Ok(state) => state.map(EntityState::Encoded),
            Err(_busy) => late_states.keep(entity).await.map(EntityState::Late),
        };
        states.extend(state.map(|state| (key, state)));
    }
    if states.is_empty() {
        return Bytes::new();
    }
    encode_value(&states).expect("plain data can be encoded")
}

/// Waits for the durable entities of a closed slot to end. Moving the slot earlier would not help,
/// because they hold the slot's claim in the store until they have ended.
async fn wait_for_durable(node: &LocalNode, leaving: Vec<Leaving>, late_states: &LateStates) {
    let is_cut_off = Store::of(node).is_ok_and(|store| store.is_cut_off());
    let deadline = Instant::now()
        + if is_cut_off {
            Duration::ZERO
        } else {
            STOP_TIMEOUT
        };
    for entity in leaving {
        if timeout_at(deadline, node.ended(entity.pid)).await.is_ok() {
            continue;
        }
        if let Some(info) = node
            .process_info(entity.pid)
            .filter(|it| it.mailbox.handled == 0)
        {
            // Kill an entity that has not loaded its state yet. It could otherwise get the slot's
            // claim after the next host, and handle old messages after newer ones.
            node.end_process(entity.pid, ExitReason::Killed);
            let (key, dropped) = (entity.key, info.mailbox.len.saturating_sub(1));
            report!(
                target: LOG, warn, node, EventKind::EntityFailed, ?key, dropped,
                "entity could not load its state before its slot moved: dropping its messages"
            );
        } else if let Some(keeper) = late_states.keep(entity).await {
            // The keeper kills the entity if it stays busy.
            late_state::release(keeper);
        }
    }
}

/// Waits until an entity has ended, and returns the state that it sent, if any. Fails if the entity
/// is still running at `deadline`.
async fn wait(state: &mut LastState, deadline: Instant) -> Result<Option<Bytes>, Elapsed> {
    match state.try_recv() {
        Err(TryRecvError::Empty) => timeout_at(deadline, state).await.map(Result::ok),
        state => Ok(state.ok()),
    }
}
