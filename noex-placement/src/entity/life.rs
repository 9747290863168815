//! Starts the process of an entity, and cleans up when the process ends.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use noex_core::id::EncodedKey;
use noex_core::process::{Contained, Unstarted};
use noex_core::{EventKind, ExitReason, LocalNode, Pid, report};
use noex_gen_server::Request;
use noex_gen_server::durable::{Place, is_durable};
use noex_gen_server::entity::{ExitHook, Unhandled, start, start_durable};
use noex_gen_server::moving::FirstState;

use super::key::SLOTS;
use super::names::slot_name;
use super::table::{Hosting, Table};
use super::{Entity, late_state};
use crate::log_target::entity::LIFE as LOG;

/// Why an entity is started.
pub(crate) enum Origin<E> {
    /// A message has arrived for an entity that is not running.
    FirstUse,
    /// Messages arrived while the entity's previous process was stopping.
    Restart,
    /// The entity has moved to this node. Contains its state.
    Moved(Contained<Box<E>>),
    /// The entity's slot has moved to this node, but the entity is still busy on its old node.
    /// Contains the pid of the keeper, the process from which the state can be fetched.
    Late(Pid),
}

/// An entity whose process is already in the table, but whose task has not been spawned yet.
pub(crate) struct NewEntity<E: Entity> {
    pub(crate) process: Unstarted<Request<E>>,
    pub(crate) guard: EntryGuard<E>,
    pub(crate) key: EncodedKey,
    pub(crate) origin: Origin<E>,
    pub(crate) hosting: Arc<Hosting<E>>,
}

impl<E: Entity> NewEntity<E> {
    pub(crate) fn start(self) {
        let Self {
            process,
            guard,
            key,
            origin,
            hosting,
        } = self;
        let place = is_durable::<E>().then(|| Place {
            item: slot_name::<E>(guard.slot()),
            key: key.clone(),
        });
        let first = async move {
            let moved = match origin {
                Origin::FirstUse | Origin::Restart => None,
                Origin::Moved(state) => Some(state.into_inner()),
                // Boxed, because the future is large and rarely needed.
                Origin::Late(keeper) => Box::pin(late_state::fetch(keeper, &key)).await,
            };
            if let Some(state) = moved {
                return Ok(FirstState::Moved(state));
            }
            let invalid = |error| ExitReason::error(format_args!("invalid key {key:?}: {error}"));
            let key = key.decode().map_err(invalid)?;
            Ok(FirstState::New(E::init_args(key, hosting.shared.clone())))
        };
        if const { is_durable::<E>() } {
            let place = place.expect("`place` is always set for a durable entity");
            start_durable(process, place, first, guard);
        } else {
            start(process, first, guard);
        }
    }
}

/// A guard owned by the process of an entity. Dropping the guard removes the process from the
/// table.
pub(crate) struct EntryGuard<E: Entity> {
    /// The slot and the number of the process in that slot, packed into one integer. The guard has
    /// no pointer to the table, to keep idle entities small.
    place: u32,
    entity: PhantomData<fn() -> E>,
}

impl<E: Entity> EntryGuard<E> {
    pub(crate) fn new(slot: u16, number: u32) -> Self {
        Self {
            place: number * u32::from(SLOTS) + u32::from(slot),
            entity: PhantomData,
        }
    }

    /// Calls `work` with the table, the slot, and the number of the process.
    fn with_table<T>(&self, work: impl FnOnce(&Table<E>, u16, u32) -> T) -> T {
        let node = LocalNode::current().expect("a guard is only used inside a process");
        let table = Table::of(&node).expect("the table that created this guard still exists");
        work(table, self.slot(), self.place / u32::from(SLOTS))
    }

    fn slot(&self) -> u16 {
        (self.place % u32::from(SLOTS)) as u16
    }
}

impl<E: Entity> ExitHook<E> for EntryGuard<E> {
    const IDLE_TIMEOUT: Option<Duration> = E::IDLE_TIMEOUT;

    fn ended(&self, reason: &ExitReason, unhandled: &mut Unhandled<'_, E>) {
        let process = unhandled.process();
        if reason.is_orderly() {
            // `retire` restarts the entity if messages are left. Skip it if no message was handled,
            // or an entity that always stops before its first message would be restarted forever.
            if process.mailbox().handled() > 0 {
                self.with_table(|table, slot, number| table.retire(slot, number, unhandled));
            }
        } else if !matches!(reason, ExitReason::NameConflict(_)) {
            let (entity, key) = (E::protocol(), self.with_table(Table::key));
            let (reason, dropped) = (reason.to_string(), process.mailbox().len());
            let state = if is_durable::<E>() {
                "unstored changes"
            } else {
                "state"
            };
            report!(
                target: LOG, warn, process.node(), EventKind::EntityFailed,
                entity, ?key, reason, dropped,
                "entity failed: dropping its {state} and its messages; the next message starts it"
            );
        }
    }
}

impl<E: Entity> Drop for EntryGuard<E> {
    fn drop(&mut self) {
        self.with_table(Table::remove);
    }
}
