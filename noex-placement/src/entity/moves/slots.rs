//! `Slots`: opens and closes the slots that the host of this node owns.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use noex_core::codec::decode_value;
use noex_core::id::EncodedKey;
use noex_core::mailbox::Info;
use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::stop_budget::{HOST_BACKLOG_TIMEOUT, StopMark};
use noex_core::{Creation, EventKind, ExitReason, LocalNode, Pid, report, task};
use noex_durable::{States, Store};
use noex_gen_server::durable::LoadState;
use noex_gen_server::moving::stop_request;
use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tokio::task::coop::consume_budget;
use tokio::time::{sleep, timeout, timeout_at};

use super::moving::{self, REST_INTERVAL, Residents};
use super::occupants::kill_entities;
use crate::clock::now;
use crate::courier::{Key, SLOTS, ask};
use crate::entity::address::{slot_name, slot_of};
use crate::entity::table::departure::Urgency;
use crate::entity::table::phase::Input;
use crate::entity::table::{Entities, Step, TableRef};
use crate::host::{
    AnyState, Change, Decoded, Done, End, ItemEnded, Packed, Posted, Remaining, Servers,
};
use crate::key_slot::slots_in_use;
use crate::plan::ItemId;

/// How long a host that ends waits for handlers after the backlog, if its node continues.
const HANDLER_TIMEOUT: Duration = Duration::from_secs(15);

/// How long a host waits for its entities although its node has no time to spare. The older servers
/// stop after that.
const LATE_WAIT: Duration = Duration::from_secs(1);

/// How often a host that has given its slots away checks whether their entities have followed.
const LEFT_INTERVAL: Duration = Duration::from_millis(10);

/// The next batch of slots waits while more keys of the last one have not followed, but only for
/// this long. Otherwise the calls to each moving key would wait behind all the others.
const LEAVING_MAX: usize = 512;
const BATCH_DELAY_MAX: Duration = Duration::from_millis(100);

/// The slots of an entity type on this node. The host, a distributed supervisor, starts and stops
/// each slot as one item.
pub(crate) struct Slots {
    table: TableRef,
    host: Pid,
    /// The slots that were started, and not stopped since then.
    started: SortedSet<u16>,
    asking: Arc<Mutex<Asking>>,
    /// The slots that were stopped since the last batch began.
    last_batch: Vec<u16>,
    /// How many entities were running in the slots that this host has given away.
    handed_over: usize,
    /// Whether the end of the handover was logged.
    is_reported: bool,
    /// Only set if the entity type is durable.
    pub(crate) durable: Option<Durable>,
}

/// The task that asks the other nodes for their residents, in rounds.
#[derive(Default)]
struct Asking {
    is_running: bool,
    /// The slots for its next round.
    next: SortedSet<u16>,
}

/// A test can add this to its nodes, so that their hosts place only these slots. This makes the start
/// and the end of a node much cheaper.
#[derive(Debug)]
#[expect(clippy::exhaustive_structs, reason = "tests create it")]
pub struct PlacedSlots(pub Vec<u16>);

pub(crate) struct Durable {
    pub(crate) store: Store,
    pub(crate) format: u32,
    pub(crate) load_state: LoadState,
    pub(crate) has_history: bool,
    /// The tasks that scan the store for alarms, and for messages and timers.
    pub(crate) scans: [JoinHandle<()>; 2],
}

impl Slots {
    pub(crate) fn new(table: TableRef, host: Pid, limit: usize) -> Self {
        let common = table.entities().common;
        *common.host.write() = Some(host);
        common.limit.store(limit, Ordering::Relaxed);
        common.is_host.store(true, Ordering::Relaxed);
        common.must_go.store(false, Ordering::SeqCst);
        Self {
            table,
            host,
            started: SortedSet::new(),
            asking: Arc::default(),
            last_batch: Vec::new(),
            handed_over: 0,
            is_reported: false,
            durable: None,
        }
    }

    /// Opens a slot that had no holder, once the other nodes have named their residents in it.
    fn open_after_asking(&self, slot: u16) {
        let mut asking = self.asking.lock();
        self.table
            .entities()
            .locked(slot, |slot, _| slot.handle_input(Input::Ask, now()));
        asking.next.insert(slot);
        if !asking.is_running {
            asking.is_running = true;
            let rounds = ask_and_open(self.table.clone(), Arc::clone(&self.asking));
            // The task ends when each member has answered or is down.
            drop(task::spawn_vital(&self.table.node, "slots", rounds));
        }
    }
}

/// Returns the request to stop, for an entity of a host that ends. If the node continues, the program
/// has stopped the host, and the states end with it.
fn last_request(node: &LocalNode) -> Info {
    if node.is_draining() {
        stop_request(ExitReason::Shutdown)
    } else {
        Info::Stop(ExitReason::Shutdown)
    }
}

async fn ask_and_open(table: TableRef, asking: Arc<Mutex<Asking>>) {
    let entities = table.entities();
    loop {
        let slots: Vec<u16> = {
            let mut asking = asking.lock();
            if asking.next.is_empty() {
                asking.is_running = false;
                return;
            }
            std::mem::take(&mut asking.next).into_iter().collect()
        };

        let mut residents = SortedMap::<u16, Vec<(EncodedKey, Creation)>>::new();
        for (Key { slot, key }, node) in ask(entities.courier, entities.node, &slots).await {
            residents.entry(slot).or_default().push((key, node));
        }

        let asking = asking.lock();
        for number in slots {
            // A slot that was lost and claimed again in the meantime waits for the next round.
            if asking.next.contains(&number) {
                continue;
            }
            let residents = residents.remove(&number).unwrap_or_default();
            entities.locked(number, |slot, _| {
                if slot.phase().is_asking() {
                    moving::open(entities, slot, Input::Answered, residents.into_iter());
                }
            });
        }
    }
}

impl Servers for Slots {
    fn items(&self) -> Vec<ItemId> {
        let host_name = &self.table.entities().common.host_name;
        let placed = self.table.node.extension::<PlacedSlots>();
        (0..slots_in_use())
            .filter(|slot| placed.as_ref().is_none_or(|placed| placed.0.contains(slot)))
            .map(|slot| slot_name(host_name, slot))
            .collect()
    }

    fn expect_mail(&self) {
        self.table.entities().courier.expect_mail();
    }

    fn store(&self) -> Option<&Store> {
        self.durable.as_ref().map(|durable| &durable.store)
    }

    fn load_state(&self) -> Option<LoadState> {
        self.durable.as_ref().map(|durable| durable.load_state)
    }

    fn has_history(&self) -> bool {
        self.durable
            .as_ref()
            .is_some_and(|durable| durable.has_history)
    }

    fn format(&self, _item: &str) -> Option<u32> {
        self.durable.as_ref().map(|durable| durable.format)
    }

    fn states(&self) -> Vec<States> {
        let kind = self.table.entities().common.name.into();
        vec![States { kind, name: None }]
    }

    fn start(&mut self, item: ItemId, state: Option<AnyState>) {
        let number = slot_of(&item);
        let entities = self.table.entities();
        self.started.insert(number);
        let residents = match state {
            None if !entities.node.peers().is_empty() => return self.open_after_asking(number),
            None => Residents::new(),
            // A slot without residents moves without a state.
            Some(state) => *state.downcast::<Residents>().unwrap_or_default(),
        };
        let residents = residents.iter().flat_map(|(node, keys)| {
            keys.iter()
                .map(|key: &Bytes| (EncodedKey::from(&**key), *node))
        });
        entities.locked(number, |slot, _| {
            moving::open(entities, slot, Input::Open, residents);
        });
    }

    fn stop(&mut self, item: ItemId, _end: End) {
        let slot = slot_of(&item);
        let entities = self.table.entities();
        if self.started.remove(&slot) {
            // The entities continue, as residents. If the slot is lost in a conflict, the registry
            // has already told the table, which has ended them.
            moving::close(entities, slot);
            self.last_batch.push(slot);
            self.handed_over += entities.table.lock_slot(slot).processes.count();
            // The slot was asked to stop.
            let ended = ItemEnded {
                item,
                is_restarted: true,
                has_progressed: false,
                cause: None,
            };
            Posted::Ended(ended).post(entities.node, self.host);
        }
    }

    fn pack(&mut self, item: &ItemId) -> Packed {
        let slot = slot_of(item);
        let table = self.table.clone();
        Box::pin(async move { Some(moving::pack(table.entities(), slot).await) })
    }

    fn decode(&self, _item: &str, state: &[u8]) -> Decoded {
        match decode_value::<Residents>(state) {
            Ok(residents) => Decoded {
                state: Box::new(residents),
                errors: Vec::new(),
            },
            Err(error) => Decoded {
                state: Box::new(Residents::new()),
                errors: vec![error],
            },
        }
    }

    fn ready_for_more(&mut self) -> Done {
        let table = self.table.clone();
        let slots = std::mem::take(&mut self.last_batch);
        Box::pin(async move {
            let entities = table.entities();
            let until = now() + BATCH_DELAY_MAX;
            let keys_of = |slot: &u16| {
                let slot = entities.table.lock_slot(*slot);
                // The waits for children would add up if they delayed the next batch.
                let ready = slot.waiting.values().filter(|key| !key.awaits_children);
                // So would those for late replies and tasks, during which an entity is idle.
                let is_asked = slot.departure.urgency >= Urgency::InOrder;
                let processes = slot.processes.starting_at(0);
                let busy = processes.filter(|(_, process, _)| !(is_asked && process.is_idle()));
                busy.count() + ready.count()
            };
            while slots.iter().map(keys_of).sum::<usize>() > LEAVING_MAX && now() < until {
                sleep(REST_INTERVAL).await;
            }
        })
    }

    fn begin_to_stop(&mut self) {
        let entities = self.table.entities();
        entities.common.stopping.lock().get_or_insert_with(now);
        entities.common.must_go.store(true, Ordering::SeqCst);
        for slot in 0..SLOTS {
            entities.visit_if_needed(&entities.table.lock_slot(slot));
        }
    }

    fn remaining(&self) -> Remaining {
        let mut remaining = Remaining::default();
        for &number in &self.started {
            let slot = self.table.entities().table.lock_slot(number);
            slot.processes
                .for_each(&mut |_, pid, _| remaining.pids.push(pid));
            remaining.expects_more |= moving::expects_residents(&slot);
        }
        remaining
    }

    fn stop_all(&mut self) -> Done {
        let table = self.table.clone();
        Box::pin(async move {
            let entities = table.entities();
            let node = &table.node;
            let deadline = now() + HOST_BACKLOG_TIMEOUT;
            // Without the memory limit, these keys would have processes, and handle their casts.
            while has_keys_in_line(entities) && now() + HOST_BACKLOG_TIMEOUT / 2 < deadline {
                sleep(LEFT_INTERVAL).await;
            }

            let mut pids = Vec::new();
            entities.common.must_go.store(true, Ordering::SeqCst);
            for slot in 0..SLOTS {
                pids.extend(moving::stop(entities, slot, &|| last_request(node)));
                consume_budget().await;
            }

            let ended = async || {
                // A durable entity may still have to send its last replies and casts.
                for pid in &pids {
                    node.ended(*pid).await;
                }
                while entities.common.running() > 0 {
                    sleep(LEFT_INTERVAL).await;
                }
            };
            if node.stop_time(StopMark::Interrupt).is_some() {
                // Those that are still busy continue without their host.
                let out_of_time = async {
                    sleep(LATE_WAIT).await;
                    node.until_stop_time(StopMark::Interrupt).await;
                };
                tokio::select! {
                    biased;
                    () = ended() => {}
                    () = out_of_time => {}
                }
            } else if timeout_at(deadline.into(), ended()).await.is_err() {
                for slot in 0..SLOTS {
                    for (_, pid) in entities.locked(slot, |slot, _| slot.running()) {
                        node.post_urgent(pid, last_request(node));
                    }
                }
                let _killed_otherwise = timeout(HANDLER_TIMEOUT, ended()).await;
            }
        })
    }

    fn busy(&self) -> SortedSet<ItemId> {
        let entities = self.table.entities();
        let mut busy = SortedSet::new();
        if entities.common.is_movable() {
            return busy;
        }
        for &slot in &self.started {
            if entities.table.lock_slot(slot).has_keys() {
                busy.insert(slot_name(&entities.common.host_name, slot));
            }
        }
        busy
    }

    fn residents(&self) -> usize {
        let mut count = 0;
        for number in (0..SLOTS).filter(|number| !self.started.contains(number)) {
            let slot = self.table.entities().table.lock_slot(number);
            count += slot.processes.count() + slot.waiting.len();
        }
        count
    }

    fn log(&self, change: Change, items: &[ItemId]) {
        let entity = self.table.entities().common.name;
        let slots = items.len();
        let states = if self.durable.is_some() {
            "their stored"
        } else {
            "new"
        };

        match change {
            Change::Claimed => report!(
                info,
                self.table.node,
                EventKind::ChildrenClaimed,
                entity,
                slots,
                "taking slots that are new or have lost their node: their entities start here with \
                 {states} states, unless another node still has them"
            ),
            Change::Leaving => {
                noex_core::debug!(entity, slots, "moving slots to other nodes");
            }
            Change::TakenOver => report!(
                info,
                self.table.node,
                EventKind::SlotsMoved,
                entity,
                slots,
                "took over slots from another node"
            ),
            // Nothing to log here: the table logs how many entities it has stopped.
            Change::Lost(_) => {}
        }
    }

    fn finish_handover(&mut self) -> Done {
        let table = self.table.clone();
        let moved_since_start = self.handed_over;
        let is_news = self.started.is_empty() && !self.is_reported;
        if is_news {
            self.is_reported = true;
        }

        Box::pin(async move {
            let entities = table.entities();
            for number in 0..SLOTS {
                let is_leaving = || {
                    let slot = entities.table.lock_slot(number);
                    slot.has_keys() && slot.phase().is_claimed_elsewhere()
                };
                while is_leaving() {
                    sleep(LEFT_INTERVAL).await;
                }
            }

            if is_news {
                let entity = entities.common.name;
                noex_core::info!(
                    entity,
                    moved_since_start,
                    "all entities have left this node"
                );
            }
        })
    }
}

/// Closes the slots. This runs before the registry releases the host's claims on them, even if the
/// host is killed. If the node stops, the entities continue until its deadline.
impl Drop for Slots {
    fn drop(&mut self) {
        let entities = self.table.entities();
        if let Some(durable) = &self.durable {
            for scan in &durable.scans {
                scan.abort();
            }
        }
        entities.common.must_go.store(true, Ordering::SeqCst);
        if entities.node.is_draining() && !entities.courier.is_abandoned() {
            for slot in 0..SLOTS {
                moving::stop(entities, slot, &|| last_request(entities.node));
            }
        } else {
            *entities.common.host.write() = None;
            // The entities of a dropped node were killed with it.
            if !entities.courier.is_abandoned() {
                kill_entities(entities.table, entities.node);
            }
            entities.table.drop_shared();
        }
    }
}

impl fmt::Debug for Slots {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Slots({})", self.table.entities().common.name)
    }
}

/// Returns `true` if a key of an open slot waits for room under the memory limit.
fn has_keys_in_line(entities: Entities<'_>) -> bool {
    let memory = entities.common.memory.as_ref();
    if !memory.is_some_and(|memory| memory.is_limited()) {
        return false;
    }
    (0..SLOTS).any(|number| {
        let slot = entities.table.lock_slot(number);
        let mut keys = slot.waiting.values();
        slot.is_open() && keys.any(|key| key.line_entry.is_some() || key.step == Step::NoRoom)
    })
}
