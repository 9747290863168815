//! What the memory limit of a node does with the table of a durable type.

use noex_core::LocalNode;
use noex_core::id::EncodedKey;

use super::entities::Entities;
use super::kind::Kind;
use super::lookup::Table;
use super::search::Scope;
use super::{room, starting};
use crate::memory::{EntityType, LineEntry};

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

    fn stop_unused(&'static self, node: &LocalNode) -> bool {
        room::stop_idle(entities(self, node), None, Scope::WithoutTickers)
    }

    fn has_only_tickers(&'static self, node: &LocalNode) -> bool {
        room::has_only_tickers(entities(self, node))
    }

    fn stop_ticker(&'static self, node: &LocalNode) -> bool {
        room::stop_idle(entities(self, node), None, Scope::WithTickers)
    }
}

fn entities<'a>(kind: &'static Kind, node: &'a LocalNode) -> Entities<'a> {
    let table = Table::of(kind, node).expect("the table has added its type to the gate");
    table.entities(node)
}
