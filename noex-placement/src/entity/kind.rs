//! `Kind`: an entity type as a value, so that the rest of this folder is compiled only once.

use std::any::{TypeId, type_name};

use noex_core::id::EncodedKey;
use noex_core::{CallError, LocalNode, Pid};
use noex_gen_server::durable::{EntitySlot, is_durable};
use noex_gen_server::entity::{create, protocol_of};
use noex_gen_server::moving::State;
use noex_gen_server::versions::Catalog;

use super::Entity;
use super::entities::StateKind;
use super::life::UnstartedEntity;
use super::wake_ups::wake;

/// What a table needs of the type of its entities.
pub(super) struct Kind {
    pub(super) type_id: TypeId,
    pub(super) type_name: fn() -> &'static str,
    pub(super) protocol: fn() -> &'static str,
    pub(super) protocol_id: fn() -> u64,
    pub(super) state_kind: StateKind,
    pub(super) add_to_catalog: fn(&LocalNode),
    /// Creates the process of a key, with a host as its parent.
    pub(super) create: fn(&LocalNode, Pid, &EncodedKey) -> Box<dyn UnstartedEntity>,
    pub(super) decode_state: fn(&[u8]) -> Result<State, CallError>,
    send_wake_up: fn(&LocalNode, u16, &EncodedKey),
}

impl Kind {
    #[inline]
    pub(super) const fn of<E: Entity>() -> &'static Self {
        const {
            &Self {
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

    /// Returns the slot with this `number`, through which the store wakes an entity.
    pub(super) const fn entity_slot(&self, number: u16) -> EntitySlot {
        EntitySlot {
            number,
            send_wake_up: self.send_wake_up,
        }
    }
}

fn create_process<E: Entity>(
    node: &LocalNode,
    host: Pid,
    key: &EncodedKey,
) -> Box<dyn UnstartedEntity> {
    Box::new(create::<E>(node, host, key.clone()))
}

fn send_wake_up<E: Entity>(node: &LocalNode, slot: u16, key: &EncodedKey) {
    wake(Kind::of::<E>(), node, slot, key);
}
