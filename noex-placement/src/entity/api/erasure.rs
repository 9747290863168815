//! Turns an entity type into a [`Kind`], and starts its processes. This is what is compiled again
//! for each type.

use std::any::{TypeId, type_name};
use std::marker::PhantomData;
use std::num::{NonZeroU32, NonZeroUsize};
use std::sync::Arc;
use std::time::Duration;

use noex_core::id::EncodedKey;
use noex_core::process::Unstarted;
use noex_core::{CallError, ExitReason, LocalNode, Pid};
use noex_gen_server::Request;
use noex_gen_server::durable::{Home, StateLocation, is_durable};
use noex_gen_server::ending::{Ending, ExitHook, Interrupt, Phase};
use noex_gen_server::entity::{create, protocol_of, start, start_durable};
use noex_gen_server::moving::State;
use noex_gen_server::versions::Catalog;

use super::Entity;
use crate::entity::address::{host_name, slot_name};
use crate::entity::due_work::wake;
use crate::entity::table::{
    EntityProcess, EntityStart, Entry, Kind, Shared, StateKind, UnstartedEntity, ended, interrupts,
};

#[inline]
pub(super) const fn kind_of<E: Entity>() -> &'static Kind {
    const {
        &Kind {
            type_id: TypeId::of::<E>(),
            type_name: type_name::<E>,
            protocol: E::protocol,
            protocol_id: protocol_of::<E>,
            state_kind: if is_durable::<E>() {
                StateKind::Durable
            } else if E::STATE_CODEC.is_some() {
                StateKind::Movable
            } else {
                StateKind::Local
            },
            add_to_catalog: Catalog::note::<E>,
            create: create_process::<E>,
            decode_state: State::decode::<E>,
            send_wake_up: send_wake_up::<E>,
        }
    }
}

fn create_process<E: Entity>(
    node: &LocalNode,
    host: Pid,
    key: &EncodedKey,
    mailbox_capacity: NonZeroUsize,
) -> Box<dyn UnstartedEntity> {
    Box::new(create::<E>(node, host, key.clone(), mailbox_capacity))
}

fn send_wake_up<E: Entity>(node: &LocalNode, slot: u16, key: &EncodedKey) {
    wake(kind_of::<E>(), node, slot, key);
}

impl<E: Entity> UnstartedEntity for Unstarted<Request<E>> {
    fn process(&self) -> EntityProcess {
        Arc::clone(Self::process(self)) as _
    }

    fn start(self: Box<Self>, with: EntityStart) {
        let guard = EntryGuard::<E> {
            entry: Some(with.entry.pack()),
            entity: PhantomData,
        };
        if const { is_durable::<E>() } {
            let location = location(kind_of::<E>(), &with);
            let args = init_args::<E>(with.key, with.shared);
            start_durable(*self, location, args, with.init_timeout, guard);
        } else {
            let args = init_args::<E>(with.key, with.shared);
            start(*self, with.state, args, with.init_timeout, guard);
        }
    }
}

fn location(kind: &Kind, start: &EntityStart) -> StateLocation {
    let slot = start.entry.slot;
    StateLocation {
        item: slot_name(&host_name((kind.protocol)()), slot),
        key: start.key.clone(),
        host: Some(start.host),
        home: Home::Entity(kind.entity_slot(slot)),
    }
}

/// Returns the function that makes the arguments of `init`. It runs code of the user.
fn init_args<E: Entity>(
    key: EncodedKey,
    shared: Shared,
) -> impl FnOnce() -> Result<E::Args, ExitReason> {
    move || match key.decode() {
        Ok(key) => Ok(E::init_args(key, shared.value())),
        Err(error) => Err(invalid_key(&key, &error)),
    }
}

fn invalid_key(key: &EncodedKey, error: &CallError) -> ExitReason {
    ExitReason::error(format_args!("invalid key {key:?}: {error}"))
}

/// The hook of an entity's process, which removes the process from the table.
struct EntryGuard<E: Entity> {
    /// The [`Entry`] of the process, packed into one integer, or `None` after the end. The guard
    /// has no pointer to the table, to keep idle entities small.
    entry: Option<NonZeroU32>,
    entity: PhantomData<fn() -> E>,
}

impl<E: Entity> ExitHook for EntryGuard<E> {
    #[inline]
    fn idle_timeout(&self) -> Option<Duration> {
        E::IDLE_TIMEOUT
    }

    fn ended(&mut self, ending: &mut Ending<'_>) {
        if let Some(entry) = self.entry.take() {
            ended(kind_of::<E>(), Entry::unpack(entry), ending);
        }
    }
}

impl<E: Entity> Interrupt for EntryGuard<E> {
    fn interrupts(&self, phase: Phase) -> bool {
        match self.entry {
            Some(entry) => interrupts(kind_of::<E>(), Entry::unpack(entry), phase),
            None => false,
        }
    }
}
