//! Pure: `Items`, the items that this host can run: their holders, their states, and when their
//! servers start, restart and stop.

use std::ops::Index;
use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::sorted::SortedMap;
use noex_core::{Creation, Pid};
use noex_registry::ItemHolder;
use noex_supervisor::parts::Schedule;

use super::event::{ItemId, MoveNotice, Output, Outputs};
use super::host_order::Loads;
use super::hosts::Hosts;
use super::item::{Asked, Item, Server, State};
use crate::start_limits::restart_delay;

/// The delay of restarts is reset once the server has run for this long.
const GOOD_RUN: Duration = Duration::from_secs(5);

/// The items that this host can run. Only these methods change an [`Item`], so that the counts and
/// the schedule agree with it.
#[derive(Debug)]
pub(super) struct Items {
    by_id: SortedMap<ItemId, Item>,
    /// How many of the items each node holds, also if it is no host any more.
    held: SortedMap<Creation, usize>,
    /// When each ended server is restarted, and when each refused item is offered again.
    schedule: Schedule,
}

impl Items {
    pub(super) fn new(ids: impl IntoIterator<Item = ItemId>, are_slots: bool) -> Self {
        let with_item = |id: ItemId| (Arc::clone(&id), Item::new(&id, are_slots));
        Self {
            by_id: ids.into_iter().map(with_item).collect(),
            held: SortedMap::new(),
            schedule: Schedule::default(),
        }
    }

    pub(super) fn add(&mut self, id: ItemId) {
        let item = Item::new(&id, false);
        self.by_id.entry(id).or_insert(item);
    }

    pub(super) fn remove(&mut self, id: &ItemId) {
        self.schedule.remove(id);
        if let Some(item) = self.by_id.remove(id) {
            self.count_holder(item.holder, None);
        }
    }

    /// Starts a server that waits for its restart, and resets its backoff.
    pub(super) fn restart_now(&mut self, id: ItemId, now: Instant, outputs: &mut Outputs) {
        if self.restart_at(&id).is_some() {
            self.schedule.remove(&id);
            self.progressed(&id);
            self.start(id, now, outputs);
        }
    }

    pub(super) fn set_holder(&mut self, id: &ItemId, holder: Option<ItemHolder>, me: Creation) {
        let Some(item) = self.by_id.get_mut(id) else {
            return;
        };

        let before = std::mem::replace(&mut item.holder, holder);
        // A new claim of this host is not marked as finished before it is granted.
        if let Some(holder) = holder
            && (holder.node != me || item.state != State::Elsewhere)
        {
            item.is_finished = holder.is_finished;
        }
        self.count_holder(before, holder);
    }

    /// Starts the server of an item, unless the item is finished or its previous server is still
    /// running.
    pub(super) fn start(&mut self, id: ItemId, now: Instant, outputs: &mut Outputs) {
        let Some(item) = self.by_id.get_mut(&id) else {
            return;
        };
        if item.is_finished {
            item.state = State::Waiting;
            return outputs.push_back(Output::Finish(id));
        }
        item.state = State::Running { since: now };
        if item.server == Server::Ended {
            item.server = Server::Started;
            outputs.push_back(Output::Start(id));
        }
    }

    /// Handles the end of a server. If its item is moving, returns the host to which the caller
    /// must now offer it.
    pub(super) fn server_ended(
        &mut self,
        id: &ItemId,
        is_restarted: bool,
        now: Instant,
        outputs: &mut Outputs,
    ) -> Option<Creation> {
        let item = self.by_id.get_mut(id)?;
        let before = std::mem::replace(&mut item.server, Server::Ended);
        item.asked = None;
        item.is_vacated = false;
        match item.state {
            // The item came back while its evicted server was ending, so the new one had to wait.
            State::Running { .. } if before == Server::Evicted => {
                self.start(Arc::clone(id), now, outputs);
                None
            }
            State::Running { since } => {
                item.state = State::Waiting;
                if is_restarted {
                    if now.saturating_duration_since(since) >= GOOD_RUN {
                        item.restarts = 0;
                    }
                    let wait = restart_delay(item.restarts);
                    item.restarts = item.restarts.saturating_add(1);
                    self.schedule.set(Arc::clone(id), now + wait);
                } else {
                    outputs.push_back(Output::Finish(Arc::clone(id)));
                }
                None
            }
            State::Announced { to } | State::Stopping { to } => Some(to),
            State::Elsewhere | State::Waiting | State::Offered { .. } => None,
        }
    }

    pub(super) fn progressed(&mut self, id: &str) {
        if let Some(item) = self.by_id.get_mut(id) {
            item.restarts = 0;
        }
    }

    /// Gives up an item that another host has claimed, and evicts its server if that still runs.
    pub(super) fn lose(&mut self, id: &ItemId, winner: Pid, outputs: &mut Outputs) {
        self.schedule.remove(id);
        let Some(item) = self.by_id.get_mut(id) else {
            return;
        };
        item.state = State::Elsewhere;
        item.is_needed = false;
        item.pulled_at = None;
        if item.server == Server::Started {
            item.server = Server::Evicted;
            let item = Arc::clone(id);
            outputs.push_back(Output::Evict { item, winner });
        }
    }

    /// Begins the move of an item. If its server has ended, it is not restarted here.
    pub(super) fn set_announced(&mut self, id: &ItemId, to: Creation) {
        self.schedule.remove(id);
        self.set_state(id, State::Announced { to });
    }

    pub(super) fn stop_in_order(&mut self, id: ItemId, to: Creation, outputs: &mut Outputs) {
        self.set_state(&id, State::Stopping { to });
        outputs.push_back(Output::StopInOrder(id));
    }

    /// Records an offer. It has no time-out until [`Self::end_offer`] sets one.
    pub(super) fn set_offered(&mut self, id: &ItemId, to: Creation, attempt: u32) {
        self.schedule.remove(id);
        self.set_state(id, State::Offered { to, attempt });
    }

    /// Makes an offer fail at the time `at`, unless the other host claims the item before that.
    pub(super) fn end_offer(&mut self, id: ItemId, attempt: u32, at: Instant) {
        if self.is_offered(&id, attempt) {
            self.schedule.set(id, at);
        }
    }

    /// Gives up an offered item that no other host can run.
    pub(super) fn release(&mut self, id: ItemId, attempts: u32, outputs: &mut Outputs) {
        self.schedule.remove(&id);
        self.set_state(&id, State::Elsewhere);
        outputs.push_back(Output::Release { item: id, attempts });
    }

    /// Keeps an offered item. Its state changes when the result of the claim arrives.
    pub(super) fn take_back(&mut self, id: ItemId, attempts: u32, outputs: &mut Outputs) {
        self.schedule.remove(&id);
        outputs.push_back(Output::TakeBack { item: id, attempts });
    }

    /// Asks a server to run empty, because the host `by` has too few items.
    pub(super) fn ask_to_vacate(
        &mut self,
        id: ItemId,
        by: Creation,
        notice: MoveNotice,
        now: Instant,
        outputs: &mut Outputs,
    ) {
        let item = self.by_id.get_mut(&id).expect("it is running");
        let insists = notice.insists && item.asked.is_some();
        let until = if insists {
            None
        } else {
            Some(now + notice.time)
        };
        item.asked = Some(Asked {
            at: now,
            by,
            until,
            is_for_share: false,
        });
        outputs.push_back(Output::Vacate { item: id, insists });
    }

    /// Asks a worker to finish its running steps, because it is beyond the share.
    pub(super) fn ask_to_finish_steps(
        &mut self,
        id: ItemId,
        to: Creation,
        now: Instant,
        outputs: &mut Outputs,
    ) {
        let item = self.by_id.get_mut(&id).expect("it is an own item");
        item.asked = Some(Asked {
            at: now,
            by: to,
            until: None,
            is_for_share: true,
        });
        outputs.push_back(Output::FinishSteps(id));
    }

    /// Lets the workers that no longer have to leave for the share begin jobs again, unless they
    /// run empty soon.
    pub(super) fn reopen_workers(&mut self, hosts: &Hosts, outputs: &mut Outputs) {
        for (id, item) in &mut self.by_id {
            if let Some(asked) = &mut item.asked
                && asked.is_for_share
                && hosts.is_in_first_tier(id)
            {
                // A request that the worker gives up replaces the one without a deadline.
                asked.is_for_share = false;
                asked.until = Some(asked.at);
                outputs.push_back(Output::Vacate {
                    item: Arc::clone(id),
                    insists: false,
                });
            }
        }
    }

    /// Sets [`Item::is_vacated`].
    pub(super) fn set_vacated(&mut self, id: &ItemId) {
        self.by_id.get_mut(id).expect("it is known").is_vacated = true;
    }

    /// Sets [`Item::is_needed`].
    pub(super) fn set_needed(&mut self, id: &ItemId) {
        self.by_id.get_mut(id).expect("it is known").is_needed = true;
    }

    pub(super) fn clear_needed(&mut self) {
        for item in self.by_id.values_mut() {
            item.is_needed = false;
        }
    }

    pub(super) fn set_pulled_at(&mut self, id: &ItemId, now: Instant) {
        self.by_id.get_mut(id).expect("it is missing").pulled_at = Some(now);
    }

    /// Returns an item whose restart is due, or whose offer has failed.
    pub(super) fn pop_due(&mut self, now: Instant) -> Option<ItemId> {
        self.schedule.pop(now)
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.schedule.next()
    }

    pub(super) fn get(&self, id: &str) -> Option<&Item> {
        self.by_id.get(id)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&ItemId, &Item)> {
        self.by_id.iter()
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = &ItemId> {
        self.by_id.keys()
    }

    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(super) fn state(&self, id: &str) -> Option<State> {
        self.get(id).map(|item| item.state)
    }

    pub(super) fn restart_at(&self, id: &str) -> Option<Instant> {
        if self.state(id) == Some(State::Waiting) {
            self.schedule.get(id)
        } else {
            None
        }
    }

    pub(super) fn is_offered(&self, id: &str, attempt: u32) -> bool {
        match self.state(id) {
            Some(State::Offered {
                attempt: pending, ..
            }) => pending == attempt,
            _ => false,
        }
    }

    pub(super) fn can_move(&self, id: &str) -> bool {
        self.get(id).is_some_and(Item::can_move)
    }

    pub(super) fn can_any_move(&self) -> bool {
        self.by_id.values().any(Item::can_move)
    }

    pub(super) fn is_any_moving(&self) -> bool {
        self.by_id.values().any(Item::is_moving)
    }

    /// Returns how many items each host has.
    pub(super) fn loads(&self, hosts: &Hosts) -> Loads {
        let held_by = |node| self.held.get(&node).copied().unwrap_or(0);
        Loads::new(hosts.iter().map(|(node, _)| (node, held_by(node))))
    }

    /// Returns how many items each host has after all handovers of this host are finished.
    pub(super) fn loads_after_handovers(&self, hosts: &Hosts) -> Loads {
        let mut loads = self.loads(hosts);
        for item in self.by_id.values() {
            if let Some(to) = item.state.next_holder() {
                loads.remove(hosts.me());
                loads.add(to);
            }
        }
        loads
    }

    fn set_state(&mut self, id: &str, state: State) {
        if let Some(item) = self.by_id.get_mut(id) {
            item.state = state;
        }
    }

    /// Counts an item for its new holder instead of its old one.
    fn count_holder(&mut self, old: Option<ItemHolder>, new: Option<ItemHolder>) {
        if let Some(new) = new {
            *self.held.entry(new.node).or_default() += 1;
        }
        if let Some(old) = old {
            let count = self
                .held
                .get_mut(&old.node)
                .expect("each holder is counted");
            *count -= 1;
            if *count == 0 {
                self.held.remove(&old.node);
            }
        }
    }
}

impl Index<&ItemId> for Items {
    type Output = Item;

    fn index(&self, id: &ItemId) -> &Item {
        &self.by_id[id]
    }
}
