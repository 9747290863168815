//! The limits of a host and of its node's memory, and how an idle durable entity makes room.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use noex_core::id::EncodedKey;
use noex_core::mailbox::Info;
use noex_core::{ExitReason, Pid};
use noex_durable::MakeRoom;
use noex_gen_server::connections::Counts;
use noex_gen_server::durable::{ActiveServers, IdleEarly, OwnWork};
use parking_lot::Mutex;

use super::entities::Entities;
use super::processes::{EntityProcess, Tag};
use super::search::{Hand, Search};
use super::slot::Slot;
use crate::clock::now;
use crate::courier::{Held, SLOTS};
use crate::entity::address::slot_name;
use crate::memory::{Active, Need, WaitingCall};

/// The maximum number of entities in one slot. In practice, it is only reached if keys are
/// deliberately chosen to hash to the same slot.
const SLOT_SIZE_MAX: usize = 1 << 20;

/// Called after a scan could not start an entity. If the node is at one of its limits, asks for
/// room, and returns `true`.
pub(crate) fn make_room(entities: Entities<'_>, slot: u16) -> bool {
    let slot = entities.table.lock_slot(slot);
    if !slot.is_open() {
        return false;
    }
    if is_full(entities, &slot) {
        // If no entity is idle, the caller tries again later.
        free_room(entities, &slot);
        return true;
    }
    let memory = entities.common.memory.as_ref();
    memory.is_some_and(|memory| memory.wait_for_scan())
}

/// Asks an idle durable entity to stop. Returns `false` if there is none.
pub(crate) fn free_room(entities: Entities<'_>, locked: &Slot) -> bool {
    for scope in OwnWork::ALL {
        if stop_idle(entities, Some(locked), scope) {
            return true;
        }
        if !is_exhausted(entities, scope) {
            break;
        }
    }
    false
}

/// Entities that arrive can take a host far over its limit. A new key then does not wait until the
/// host is below it again: it takes the place of two idle entities. Returns `true` if it may start.
pub(crate) fn trade_places(entities: Entities<'_>, locked: &Slot) -> bool {
    let is_over = entities.common.running() > entities.common.limit.load(Ordering::Relaxed);
    is_over
        && locked.processes.count() < SLOT_SIZE_MAX
        && free_room(entities, locked)
        && free_room(entities, locked)
}

/// Returns `true` if the memory limit lets one entity start now.
pub(crate) fn take_memory(entities: Entities<'_>) -> bool {
    let memory = entities.common.memory.as_ref();
    memory.is_none_or(|memory| memory.admit())
}

/// Gives a waiting key an entry in the line, after [`take_memory`] has failed.
pub(crate) fn wait_for_memory(entities: Entities<'_>, slot: &mut Slot, key: &EncodedKey) {
    let memory = entities.common.memory.as_ref();
    let memory = memory.expect("only durable entities wait for memory");
    let waiting = slot.waiting.get_mut(key).expect("the key is waiting");
    let mut need = Need::default();
    for held in waiting.queue.take() {
        need.add(waiting_call(entities, &held));
        waiting.queue.push(held);
    }

    let item = slot_name(&entities.common.host_name, slot.number);
    let kind = entities.table.kind;
    waiting.line_entry =
        Some(memory.wait(entities.node, kind, slot.number, key.clone(), item, need));
}

/// Describes a call for the line. Returns `None` for a cast.
pub(crate) fn waiting_call(entities: Entities<'_>, held: &Held) -> Option<WaitingCall> {
    let (since, timeout) = held.mail.timeout()?;
    let node = entities.node;
    let may_be_entity = |pid: Pid| pid.creation() != node.creation() || node.key_of(pid).is_some();
    Some(WaitingCall {
        since: since.into_std(),
        timeout,
        is_nested: held.mail.sender().is_some_and(may_be_entity),
    })
}

/// Asks the idle entity to stop that has been used least lately. Returns `false` if there is none.
/// `locked` is the slot that this thread has locked.
pub(crate) fn stop_idle(entities: Entities<'_>, locked: Option<&Slot>, scope: OwnWork) -> bool {
    let search = &entities.common.next_search;
    let Some(pid) = find_idle(entities, search, locked, scope, &|_| true) else {
        return false;
    };
    if let Some(memory) = &entities.common.memory {
        memory.note_stop(pid);
    }
    entities.node.post(pid, Info::Other(Box::new(MakeRoom)));
    entities.node.post(pid, Info::Stop(ExitReason::Normal))
}

/// Like [`stop_idle`], but the entity only stops if its idle timeout would stop it.
pub(crate) fn stop_early(entities: Entities<'_>, request: IdleEarly) -> bool {
    let Some(memory) = &entities.common.memory else {
        return false;
    };
    let search = &entities.common.early_search;
    let takes = |pid| memory.try_ask_early(pid);
    let Some(pid) = find_idle(entities, search, None, OwnWork::None, &takes) else {
        return false;
    };
    entities.node.post(pid, Info::Other(Box::new(request)))
}

/// Continues a `search` up to the first idle entity for which `takes` returns `true`.
fn find_idle(
    entities: Entities<'_>,
    search: &Mutex<Search>,
    locked: Option<&Slot>,
    scope: OwnWork,
    takes: &dyn Fn(Pid) -> bool,
) -> Option<Pid> {
    let mut search = search.lock();
    if search.is_paused(scope, entities.common.running(), now()) {
        return None;
    }
    let mut sweep = Sweep {
        entities,
        activities: Activities::of(entities),
        scope,
        takes,
        has_used: false,
        has_busy: false,
    };
    let found = sweep.find_idle(&mut search.hand, locked);
    if found.is_none() {
        search.failed(scope, sweep.has_busy, now());
    }
    found
}

/// Returns `true` if a wider scope may make room, because no entity in this one will.
pub(crate) fn is_exhausted(entities: Entities<'_>, scope: OwnWork) -> bool {
    entities.common.next_search.lock().is_exhausted(scope)
}

/// Adds the active entities of a table to `active`. The caller must have locked no slot.
pub(crate) fn count_active(entities: Entities<'_>, active: &mut Active) {
    let activities = Activities::of(entities);
    for number in 0..SLOTS {
        let slot = entities.table.lock_slot(number);
        for (_, process, _) in slot.processes.starting_at(0) {
            if activities.has_clients(process) {
                active.connected += 1;
            } else if activities.own_work(process) != OwnWork::None {
                active.working += 1;
            }
        }
    }
}

/// Shows the two things that make a running entity active: clients, and work of its own.
struct Activities {
    connections: Arc<Counts>,
    servers: Arc<ActiveServers>,
}

impl Activities {
    fn of(entities: Entities<'_>) -> Self {
        Self {
            connections: Counts::of(entities.node),
            servers: ActiveServers::of(entities.node),
        }
    }

    fn has_clients(&self, process: &EntityProcess) -> bool {
        self.connections.is_in_use(process.pid())
    }

    fn own_work(&self, process: &EntityProcess) -> OwnWork {
        self.servers.own_work(process.node(), process.pid())
    }
}

/// One search for an idle entity, with what it has seen.
struct Sweep<'a> {
    entities: Entities<'a>,
    activities: Activities,
    scope: OwnWork,
    takes: &'a dyn Fn(Pid) -> bool,
    /// Whether an entity was only spared because of its uses, in the current circle.
    has_used: bool,
    /// Whether one that is in no narrower scope was spared because it is busy.
    has_busy: bool,
}

impl Sweep<'_> {
    /// Moves the hand to an idle entity, in `locked` or in an open slot that no other thread has
    /// locked.
    fn find_idle(&mut self, hand: &mut Hand, locked: Option<&Slot>) -> Option<Pid> {
        for _circle in 0..=Tag::USES_MAX {
            self.has_used = false;
            // The hand can begin in the middle of a slot.
            for _ in 0..=SLOTS {
                let idle = if let Some(slot) = locked.filter(|slot| slot.number == hand.slot) {
                    self.find_in(slot, &mut hand.number)
                } else if let Some(slot) = self.entities.table.try_lock_slot(hand.slot)
                    && slot.is_open()
                {
                    self.find_in(&slot, &mut hand.number)
                } else {
                    None
                };
                if idle.is_some() {
                    return idle;
                }
                hand.slot = (hand.slot + 1) % SLOTS;
                hand.number = 0;
            }
            if !self.has_used {
                break;
            }
        }
        None
    }

    fn find_in(&mut self, slot: &Slot, next: &mut usize) -> Option<Pid> {
        for (number, process, tag) in slot.processes.starting_at(*next) {
            // A handler can change the activity, so the entity must be idle before and after this.
            let was_idle = process.is_idle();
            let work = self.activities.own_work(process);
            if work > self.scope || self.activities.has_clients(process) {
                continue;
            }

            let was_used = tag.take_use();
            if !was_idle || !process.is_idle() {
                self.has_busy |= work == self.scope;
            } else if was_used {
                self.has_used = true;
            } else if (self.takes)(process.pid()) {
                *next = number + 1;
                return Some(process.pid());
            }
        }
        None
    }
}

/// Returns `true` if a new entity must wait until another one ends by itself.
pub(crate) fn refuses_new(entities: Entities<'_>, slot: &Slot) -> bool {
    !entities.common.is_durable() && is_full(entities, slot)
}

pub(crate) fn is_full(entities: Entities<'_>, slot: &Slot) -> bool {
    entities.common.running() >= entities.common.limit.load(Ordering::Relaxed)
        || slot.processes.count() >= SLOT_SIZE_MAX
}
