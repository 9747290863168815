//! `Names`: lets a courier bring messages to the cluster-wide names of distributed children.

use std::any::Any;
use std::sync::{Arc, Weak};
use std::time::Instant;

use bytes::Bytes;
use noex_core::id::{EncodedKey, KeyedId};
use noex_core::sorted::SortedSet;
use noex_core::{CallError, Creation, EventKind, LocalNode, Pid, Target, report, task};
use noex_durable::Store;
use noex_gen_server::mail::Mail;
use noex_registry::{Detour, ItemHolder, ItemObserver, ItemRouter, Registry};
use parking_lot::Mutex;

use super::kept::Kept;
use crate::courier::{
    Courier, Held, Key, KeyMessage, Left, Moves, Occupants, Refused, RouteState, SLOTS, Seats,
};

/// The names of all distributed children. An item of its courier is one name.
pub(super) struct Names {
    registry: Weak<Registry>,
    /// The names that have no holder. For each one, a task waits until it has a holder again.
    awaited: Arc<Mutex<SortedSet<Key>>>,
    kept: Kept,
}

/// Makes the messages of `node` to distributed children follow these when they move.
#[doc(hidden)]
pub fn route_children(node: &LocalNode) {
    courier_of(node);
}

pub(super) fn courier_of(node: &LocalNode) -> &Courier {
    table_of(node).erased()
}

pub(super) fn kept_on(node: &LocalNode) -> &Kept {
    &table_of(node).seats.kept
}

fn table_of(node: &LocalNode) -> &Courier<Names> {
    let table: &dyn Any = node.entity_table(KeyedId::UNLISTED_PROTOCOL, || {
        let registry = Registry::of(node);
        let names = Names {
            registry: registry.as_ref().map(Arc::downgrade).unwrap_or_default(),
            awaited: Arc::default(),
            kept: Kept::default(),
        };
        let courier = Courier::new(KeyedId::UNLISTED_PROTOCOL, "distributed children", names);
        if let Some(registry) = registry {
            registry.route_items(Arc::clone(&courier) as _);
            let watcher = RouteWatcher(Arc::downgrade(&courier));
            registry.observe_items(String::new(), Arc::new(watcher));
        }
        courier
    });
    table
        .downcast_ref()
        .expect("no entity type has this protocol")
}

/// Returns the address of a name. Returns `None` if the name is too long for one.
pub(super) fn id_of(name: &str) -> Option<KeyedId> {
    if name.len() > EncodedKey::SIZE_MAX {
        return None;
    }
    // The FNV-1a hash of the name.
    let mut hash: u32 = 0x811c_9dc5;
    for byte in name.bytes() {
        hash = (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    }
    Some(KeyedId {
        protocol: KeyedId::UNLISTED_PROTOCOL,
        slot: (hash >> 16) as u16 % SLOTS,
        key: name.as_bytes().into(),
    })
}

/// Sends messages from a mailbox to the holder of `name`, before those that wait for it.
pub(super) fn forward(node: &LocalNode, name: &str, mail: Vec<Mail>) {
    let Some(to) = id_of(name).map(Arc::new) else {
        for mail in mail {
            mail.fail(node, &CallError::NoProcess);
        }
        return;
    };
    let held = mail
        .into_iter()
        .map(|mail| Held::new(Arc::clone(&to), mail));
    courier_of(node).adopt(node, held);
}

/// Like [`forward`], after another node has claimed `name` without a handover. Its copy of the child
/// may have handled later casts of the same senders, so the casts are dropped.
pub(super) fn forward_calls(node: &LocalNode, name: &str, mut mail: Vec<Mail>) {
    let mut dropped = 0_usize;
    for cast in mail.extract_if(.., |mail| mail.is_cast()) {
        cast.fail(node, &CallError::NoProcess);
        dropped += 1;
    }
    if dropped > 0 {
        report!(
            warn,
            node,
            EventKind::CastsUnhandled,
            name,
            dropped,
            "child runs on another node, which may have handled later casts: dropping the casts in \
             its mailbox here"
        );
    }
    forward(node, name, mail);
}

impl Names {
    fn whereis(&self, name: &[u8]) -> Option<Pid> {
        self.registry.upgrade()?.whereis(str::from_utf8(name).ok()?)
    }
}

impl ItemRouter for Courier<Names> {
    fn forward(&self, node: &LocalNode, name: &str, mail: Vec<Mail>) {
        let registry = self.seats.registry.upgrade();
        match registry.and_then(|registry| registry.item_holder(name)) {
            Some(holder) if holder.node != node.creation() => forward_calls(node, name, mail),
            Some(_) | None => forward(node, name, mail),
        }
    }

    fn withdraw(&self, name: &str, wanted: &mut dyn FnMut(&Mail) -> bool) -> Vec<Mail> {
        let courier = self.erased();
        match id_of(name) {
            Some(id) if courier.route_state(&id) == RouteState::HasMail => {
                courier.withdraw(&id, wanted)
            }
            Some(_) | None => Vec::new(),
        }
    }

    fn detour(&self, node: &LocalNode, name: &str, holder: Option<Pid>) -> Option<Detour> {
        let courier = self.erased();
        let id = id_of(name)?;
        let me = node.creation();
        let route = courier.route_state(&id);
        match holder {
            Some(holder) if holder.creation() == me && route == RouteState::Unused => None,
            Some(holder) if holder.creation() != me && route != RouteState::HasMail => {
                let id = Arc::new(id);
                Some(Detour::Encoded(Target::Keyed { node: me, id }))
            }
            _ => {
                let may_stay = holder.is_none_or(|holder| holder.creation() == me);
                Some(Detour::Held(courier.unplaced(node, &id, may_stay)))
            }
        }
    }
}

/// Lets the courier drop the route to a name without a claim, which may never be used again, and fail
/// the calls that wait for a name that refuses them.
#[derive(Debug)]
struct RouteWatcher(Weak<Courier<Names>>);

impl ItemObserver for RouteWatcher {
    fn holder_changed(&self, node: &LocalNode, name: &str, holder: Option<(ItemHolder, Pid)>) {
        let Some(courier) = self.0.upgrade() else {
            return;
        };
        let visited = if courier.seats.refuses_calls(name.as_bytes()) {
            RouteState::HasMail
        } else if holder.is_none() {
            RouteState::InUse
        } else {
            return;
        };
        if let Some(id) = id_of(name)
            && courier.erased().route_state(&id) == visited
        {
            courier.erased().visit_soon(node, Key::of(&id));
        }
    }
}

impl Seats for Names {
    fn holder(&self, _slot: u16, name: &[u8]) -> Option<Creation> {
        self.whereis(name).map(Pid::creation)
    }

    fn may_be_host(&self) -> bool {
        true
    }

    fn is_open(&self, node: &LocalNode, slot: u16, name: &[u8]) -> bool {
        self.holder(slot, name) == Some(node.creation())
    }

    fn is_process_of(&self, node: &LocalNode, to: &KeyedId, pid: Pid) -> bool {
        let Ok(name) = str::from_utf8(&to.key.0) else {
            return false;
        };
        Registry::of(node).is_some_and(|registry| registry.whereis(name) == Some(pid))
    }

    fn accept(&self, _: &Courier, node: &LocalNode, held: Held) -> Result<(), Box<Refused>> {
        match self.whereis(&held.to.key.0) {
            Some(pid) if pid.creation() == node.creation() => held.deliver(node, pid),
            _ => Err(Box::new(Refused::NotHere(held))),
        }
    }

    fn may_send(&self, node: &LocalNode, to: &KeyedId, holder: Creation) -> Result<(), CallError> {
        const LATER: CallError = CallError::NoConnection { sent: false };
        if let Some(store) = node.extension::<Store>() {
            let pid = match self.whereis(&to.key.0) {
                Some(pid) if pid.creation() == holder => pid,
                Some(_) | None => return Err(LATER),
            };
            let name = str::from_utf8(&to.key.0).map_err(|_not_a_name| LATER)?;
            match store.conflicts().check_holder(node, name, Some(pid)) {
                Ok(()) => {}
                Err(CallError::Draining) => return Err(LATER),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn refuses_calls(&self, name: &[u8]) -> bool {
        let Some(registry) = self.registry.upgrade() else {
            return false;
        };
        str::from_utf8(name).is_ok_and(|name| registry.refuses_calls(name))
    }

    fn has_lost_holder(&self, node: &LocalNode, item: &Key) -> bool {
        let Some(registry) = self.registry.upgrade() else {
            return false;
        };
        str::from_utf8(&item.key.0).is_ok_and(|name| registry.has_lost_holder(node, name))
    }

    fn await_holder(
        &self,
        courier: &Courier,
        node: &LocalNode,
        item: &Key,
    ) -> Result<(), CallError> {
        let name = str::from_utf8(&item.key.0).map_err(|_not_a_name| CallError::NoProcess)?;
        let registry = self.registry.upgrade().ok_or(CallError::NoProcess)?;
        if registry.is_finished(name) {
            return Err(CallError::NoProcess);
        }

        if self.awaited.lock().insert(item.clone()) {
            let courier = courier.to_arc();
            let own = node.clone();
            let name = name.to_owned();
            let awaited = Arc::clone(&self.awaited);
            let item = item.clone();
            // The task ends with the node, at the latest.
            drop(task::spawn_vital(node, "courier", async move {
                tokio::select! {
                    () = registry.holder_change(&name, None) => {}
                    () = courier.abandoned() => {}
                }
                awaited.lock().remove(&item);
                courier.visit_soon(&own, item);
            }));
        }
        Ok(())
    }
}

/// A child moves in one parcel with its mailbox, so no message is forwarded or follows it, and there
/// is no step to repeat. Only the parcels that this node keeps as a caretaker pass through here.
impl Moves for Names {
    fn before_call(&self, _: &Courier, _: &LocalNode, to: &KeyedId) -> Result<(), CallError> {
        if self.refuses_calls(&to.key.0) {
            return Err(CallError::NoProcess);
        }
        Ok(())
    }

    fn accept_forwarded(&self, courier: &Courier, node: &LocalNode, held: Held) {
        courier.fail(node, held, &CallError::NoProcess);
    }

    fn accept_earlier(&self, courier: &Courier, node: &LocalNode, _from: Creation, held: Held) {
        courier.fail(node, held, &CallError::NoProcess);
    }

    fn handle(&self, _: &Courier, node: &LocalNode, _from: Creation, message: KeyMessage) {
        if let KeyMessage::Keep(child, Some(parcel)) = message {
            self.kept.keep(node, child, parcel);
        }
    }

    fn visit(&self, courier: &Courier, node: &LocalNode, slot: u16) -> Option<Instant> {
        self.kept.pass_on(courier, node, slot);
        None
    }

    fn session_lost(&self, _: &Courier, _: &LocalNode, _peer: Creation) {}

    fn residents(&self, slots: &[u16], _asker: Creation) -> Option<Vec<Key>> {
        Some(self.kept.in_slots(slots))
    }

    fn take(&self, child: &Key) -> Option<Bytes> {
        self.kept.take(child)
    }
}

/// The children run below their hosts, which stop them. So only the kept parcels count here.
impl Occupants for Names {
    fn running(&self) -> usize {
        0
    }

    fn for_each(&self, _visit: &mut dyn FnMut(u16, &EncodedKey, Pid)) {}

    fn left(&self) -> Left {
        Left {
            for_holders: false,
            for_caretaker: !self.kept.is_empty(),
        }
    }

    fn kill(&self, _: &LocalNode) {}

    fn abandon(&self, node: &LocalNode) -> Vec<Held> {
        self.kept.abandon(node);
        Vec::new()
    }
}
