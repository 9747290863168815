//! `Kind`: an entity type as a value, so that its table is compiled only once.

use std::any::TypeId;
use std::num::NonZeroUsize;

use noex_core::id::EncodedKey;
use noex_core::{CallError, LocalNode, Pid};
use noex_gen_server::durable::EntitySlot;
use noex_gen_server::moving::State;

use super::new_entity::UnstartedEntity;

/// What a table needs of the type of its entities.
pub(crate) struct Kind {
    pub(crate) type_id: TypeId,
    pub(crate) type_name: fn() -> &'static str,
    pub(crate) protocol: fn() -> &'static str,
    pub(crate) protocol_id: fn() -> u64,
    pub(crate) state_kind: StateKind,
    pub(crate) add_to_catalog: fn(&LocalNode),
    /// Creates the process of a key, with a host as its parent, and this capacity of its mailbox.
    pub(crate) create: fn(&LocalNode, Pid, &EncodedKey, NonZeroUsize) -> Box<dyn UnstartedEntity>,
    pub(crate) decode_state: fn(&[u8]) -> Result<State, CallError>,
    pub(crate) send_wake_up: fn(&LocalNode, u16, &EncodedKey),
}

/// What happens to the state of an entity when its slot moves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StateKind {
    /// It can't move, so the entity stays on its node for as long as possible.
    Local,
    /// It is sent to the next node.
    Movable,
    /// The next node loads it from the store.
    Durable,
}

impl Kind {
    /// Returns the slot with this `number`, through which the store wakes an entity.
    pub(crate) const fn entity_slot(&self, number: u16) -> EntitySlot {
        EntitySlot {
            number,
            send_wake_up: self.send_wake_up,
        }
    }
}
