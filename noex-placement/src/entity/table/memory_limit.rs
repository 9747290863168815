//! What the memory limit of a node does with the table of a durable type.
//!
//! Under the default limit, an entity decides itself whether it stops early, because a message that
//! has just arrived can have begun work. One that has ever joined a group, or has a monitor or a
//! link, never does: values and exits would not start it again.

use noex_core::LocalNode;
use noex_core::id::EncodedKey;
use noex_gen_server::durable::{IdleEarly, OwnWork};

use super::entities::Entities;
use super::kind::Kind;
use super::lookup::Table;
use super::{room, starting};
use crate::memory::{Active, EntityType, LineEntry};

impl EntityType for Kind {
    fn name(&self) -> &'static str {
        (self.protocol)()
    }

    fn running(&'static self, node: &LocalNode) -> usize {
        entities(self, node).common.running()
    }

    fn start(&'static self, node: &LocalNode, slot: u16, key: &EncodedKey) -> Option<LineEntry> {
        let entities = entities(self, node);
        entities.locked(slot, |slot, later| {
            starting::start_in_turn(entities, slot, key, later)
        })
    }

    fn count_active(&'static self, node: &LocalNode, active: &mut Active) {
        room::count_active(entities(self, node), active);
    }

    fn stop_idle(&'static self, node: &LocalNode, scope: OwnWork) -> bool {
        room::stop_idle(entities(self, node), None, scope)
    }

    fn stop_early(&'static self, node: &LocalNode, request: IdleEarly) -> bool {
        room::stop_early(entities(self, node), request)
    }

    fn is_exhausted(&'static self, node: &LocalNode, scope: OwnWork) -> bool {
        room::is_exhausted(entities(self, node), scope)
    }
}

fn entities<'a>(kind: &'static Kind, node: &'a LocalNode) -> Entities<'a> {
    let table = Table::of(kind, node).expect("the table has added its type to the gate");
    table.entities(node)
}
