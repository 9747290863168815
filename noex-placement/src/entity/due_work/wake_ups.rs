//! Wakes the durable entities that have messages or timers in the store: after the commit of a
//! sender, and when a scan finds them.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use noex_core::id::{EncodedKey, KeyedId};
use noex_core::{LocalNode, Target, task};
use noex_gen_server::durable::wake_up;

use super::alarm_pacer::Attempt;
use super::started_entity::StartedEntity;
use super::unhosted;
use crate::entity::address::key;
use crate::entity::table::{Entities, Found, Kind, Table, TableRef, make_room, starting};

/// Sends a wake-up to an entity. If its slot has no node, the next holder's scan finds the rows.
pub(crate) fn wake(kind: &'static Kind, node: &LocalNode, slot: u16, key: &EncodedKey) {
    if Table::of(kind, node).is_err() {
        return;
    }
    let table = TableRef::of(kind, node);
    let Entities { node, common, .. } = table.entities();
    let id = table.entities().courier.id(slot, key.clone());
    if common.holder(id.slot).is_some() {
        send(node, id);
    } else if !unhosted::has_host(node, common)
        && common.unhosted.fetch_add(1, Ordering::Relaxed) == 0
    {
        // The task ends by itself.
        // A panic only loses log lines.
        drop(task::spawn(&node.clone(), async move {
            let Entities { node, common, .. } = table.entities();
            unhosted::report_unless_hosted_soon(node, common, common.name).await;
        }));
    }
}

/// Starts an entity with a wake-up in its mailbox.
pub(super) fn start_with_wake_up(
    node: &LocalNode,
    table: &Table,
    key: &EncodedKey,
) -> Attempt<StartedEntity> {
    let id = key::id_of_encoded((table.seats.kind.protocol_id)(), key.clone());
    let entities = table.entities(node);
    let mut slot = table.seats.lock_slot_mut(id.slot);
    if slot.processes.find(key).is_some() {
        // It is loading, or ending. The next scan finds it again.
        return Attempt::NotNeeded;
    }

    let started = match starting::start_on_first_use(entities, &mut slot, key) {
        Ok(()) => {
            let process = slot.processes.find(key).expect("it was just started");
            let _found_again_otherwise = node.try_deliver(process.pid(), wake_up());
            Ok(Arc::clone(process))
        }
        Err(found) => Err(found),
    };
    drop(slot);

    match started {
        Ok(process) => Attempt::Started(StartedEntity {
            key: id.key,
            process,
        }),
        Err(Found::NotYet) if make_room(entities, id.slot) => Attempt::NoRoom,
        // The entity stays on the previous node of its slot, which does not scan for it.
        Err(Found::Elsewhere) => {
            send(node, Arc::new(id));
            Attempt::NotNeeded
        }
        Err(Found::NotYet | Found::Error(_)) => Attempt::NotNeeded,
    }
}

/// Sends a wake-up through the table, which queues it before a new process begins to load.
fn send(node: &LocalNode, id: Arc<KeyedId>) {
    let target = Target::Keyed {
        node: node.creation(),
        id,
    };
    let _found_by_the_scan = node.send_message(&target, wake_up());
}
