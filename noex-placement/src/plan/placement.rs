//! Pure: `Placement`, which decides which items this host runs. It passes inputs and time-outs to
//! its parts, and has the steps that concern several of them. Those of a move are in `handover.rs`.

use std::sync::Arc;
use std::time::Instant;

use noex_core::sorted::SortedSet;
use noex_core::{Creation, Pid};
use noex_registry::ItemHolder;
use noex_supervisor::parts::STREAK_MEMORY;

use super::balance::{Balance, Pull};
use super::batches::Batches;
use super::claiming::Claiming;
use super::event::{Input, ItemId, Output, Outputs, Settings};
use super::failing::Failing;
use super::host_order::Seed;
use super::hosts::{Host, Hosts, Tier};
use super::item::{Item, Move, State};
use super::items::Items;
use super::shares::{Holding, Shares, choose_covered, pull_covered};

/// Decides which items this host runs.
#[derive(Debug)]
pub(crate) struct Placement {
    pub(crate) settings: Settings,

    // What this host knows.
    pub(super) hosts: Hosts,
    pub(super) items: Items,

    // Why an item comes or leaves.
    claiming: Claiming,
    balance: Balance,
    failing: Failing,
    pub(super) batches: Batches,
    pub(super) shares: Shares,

    pub(super) outputs: Outputs,
}

impl Placement {
    pub(crate) fn new(
        me: Creation,
        seed: Seed,
        items: impl IntoIterator<Item = ItemId>,
        settings: Settings,
        now: Instant,
    ) -> Self {
        let items = Items::new(items, settings.has_slots);
        let claiming = Claiming::new(&items, settings.min_hosts, now);
        Self {
            settings,
            hosts: Hosts::new(me, seed),
            items,
            claiming,
            balance: Balance::new(settings, now),
            failing: Failing::default(),
            batches: Batches::new(settings.batch_size),
            shares: Shares::new(settings),
            outputs: Outputs::new(),
        }
    }

    pub(crate) fn handle_input(&mut self, input: Input, now: Instant) {
        match input {
            Input::Added {
                item,
                holder,
                first_host,
            } => self.added(item, holder, first_host, now),
            Input::Assigned { item, to } => self.assigned(item, to, now),
            Input::Removed { item } => self.removed(&item, now),
            Input::Pinned { item, is_pinned } => self.shares.pin(item, is_pinned),
            Input::RestartNow { item } => self.items.restart_now(item, now, &mut self.outputs),
            Input::KeepsFailing { item } if self.items.get(&item).is_none() => {}
            Input::HostUp { node, seed } => self.host_up(node, seed, now),
            Input::HostShare { node, share } => self.host_share(node, share, now),
            Input::OwnShare { share, pinned } => self.set_share(share, pinned, now),
            Input::Heard { node } => self.heard(node, now),
            Input::HostItems { node, items } => self.host_items(node, items, now),
            Input::HostGone { node, was_lost } => self.host_gone(node, was_lost, now),
            Input::KeepsFailing { item } => self.failing.keeps_failing(item),
            Input::Progressed { item } => self.items.progressed(&item),
            Input::HolderChanged {
                item,
                holder,
                was_lost,
            } => self.holder_changed(item, holder, was_lost, now),
            Input::Lost { item, winner } => self.lost(&item, winner, now),
            Input::CaughtUp => self.claiming.caught_up(now),
            Input::Claimed { item, is_claimed } => self.claimed(item, is_claimed, now),
            Input::ServerEnded { item, is_restarted } => {
                self.server_ended(&item, is_restarted, now);
            }
            Input::HandoverAnnounced { items } => {
                for item in items {
                    self.handover_announced(item, now);
                }
            }
            Input::Offered { item, offer } => self.offered(item, offer),
            Input::OfferRefused { item, attempt } => self.offer_refused(item, attempt, now),
            Input::StateRefused { item, by } => {
                if self.items.get(&item).is_some() {
                    self.hosts.set_refused(by, item);
                }
            }
            Input::Pulled {
                items,
                by,
                pinned,
                busy,
            } => {
                let pull = Pull {
                    items,
                    by,
                    pinned,
                    busy,
                };
                self.pulled(&pull, now);
            }
            Input::Vacated { item } => self.vacated(item, now),
            Input::Unloadable { item, to } => self.pass_on(item, to),
            Input::Stop => {
                self.batches.take_turn();
                self.stop(now);
            }
            Input::AwaitTurn => {
                // A host that has begun to hand over its items does not wait again.
                if !self.hosts.is_stopping() {
                    self.batches.expect_turn();
                }
                self.stop(now);
            }
            Input::KeepTheRest => self.batches.keep_the_rest(),
            Input::Resume => self.resume(now),
        }
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        while let Some(item) = self.items.pop_due(now) {
            match self.items.state(&item) {
                Some(State::Waiting) => self.restart(item, now),
                Some(State::Offered { to, attempt }) => self.offer_failed(item, to, attempt, now),
                _ => {}
            }
        }
        if self.batches.next_at().is_some_and(|at| at <= now) {
            self.hand_over_batch(now);
        }
        if self.shares.give_back_at().is_some_and(|at| at <= now) {
            self.give_back(now);
        }
        if self.claiming.check_at().is_some_and(|at| at <= now) {
            self.claiming
                .claim_free_items(&self.hosts, &self.items, now, &mut self.outputs);
        }
        if self.balance.check_at().is_some_and(|at| at <= now) {
            self.pull(now);
        }
    }

    pub(crate) fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        [
            self.next_work(),
            self.balance.check_at(),
            self.shares.give_back_at(),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Returns the next time-out other than the periodic checks of the balance and the share.
    pub(crate) fn next_work(&self) -> Option<Instant> {
        [
            self.claiming.check_at(),
            self.batches.next_at(),
            self.items.next_due(),
            self.balance.resumes_at(),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// If the server of an item has ended, returns when it is restarted.
    pub(crate) fn restart_at(&self, item: &str) -> Option<Instant> {
        self.items.restart_at(item)
    }

    /// Returns `true` if the item has been offered to another host, and `attempt` is the number of
    /// the pending offer.
    pub(crate) fn is_offered(&self, item: &str, attempt: u32) -> bool {
        self.items.is_offered(item, attempt)
    }

    /// Returns `true` if `node` is a host that is not stopping.
    pub(crate) fn is_host(&self, node: Creation) -> bool {
        self.hosts.get(node).is_some()
    }

    /// Returns the tier of `node`, if it is a host that is not stopping.
    pub(crate) fn tier_of(&self, node: Creation) -> Option<Tier> {
        self.hosts.get(node).map(Host::tier)
    }

    /// Takes back each [`Input::StateRefused`] for an item.
    pub(crate) fn forget_refusals(&mut self, item: &ItemId) {
        self.hosts.forget_refusals(item);
    }

    /// Returns the holder of an item.
    pub(crate) fn holder(&self, item: &str) -> Option<ItemHolder> {
        self.items.get(item)?.holder
    }

    /// Returns the items that this host can run, with their holders.
    pub(crate) fn holders(&self) -> impl Iterator<Item = (&ItemId, Option<ItemHolder>)> {
        self.items.iter().map(|(id, item)| (id, item.holder))
    }

    /// Counts the items of this host. The name and the residents are left to the caller.
    pub(crate) fn holding(&self) -> Holding {
        self.shares.holding(&self.hosts, &self.items)
    }

    fn added(
        &mut self,
        item: ItemId,
        holder: Option<ItemHolder>,
        first_host: Option<Creation>,
        now: Instant,
    ) {
        self.items.add(Arc::clone(&item));
        if let Some(mut holder) = holder {
            // The claim may be that of an earlier child with the same id.
            holder.is_finished = false;
            self.holder_changed(item, Some(holder), false, now);
        } else {
            self.claiming
                .add(item, first_host, &self.hosts, now, &mut self.outputs);
        }
    }

    fn assigned(&mut self, item: ItemId, to: Creation, now: Instant) {
        if let Some(known) = self.items.get(&item)
            && known.holder.is_none()
            && known.state == State::Elsewhere
        {
            self.claiming
                .add(item, Some(to), &self.hosts, now, &mut self.outputs);
        }
    }

    fn removed(&mut self, item: &ItemId, now: Instant) {
        let was_moving = self.items.get(item).is_some_and(Item::is_moving);
        self.items.remove(item);
        self.claiming.remove(item);
        self.failing.remove(item);
        self.hosts.forget_refusals(item);
        self.shares.pin(Arc::clone(item), false);
        self.outputs.retain(
            |output| !matches!(output, Output::Claim(id) | Output::Start(id) if id == item),
        );
        // The check scans all items, and a stop only waits for those that are moving.
        if was_moving {
            self.check_handed_over(now);
        }
    }

    fn host_up(&mut self, node: Creation, seed: Seed, now: Instant) {
        self.hosts.add(node, seed, now);
        self.claiming.hosts_changed(now);
    }

    fn host_items(&mut self, node: Creation, items: SortedSet<ItemId>, now: Instant) {
        if self.hosts.set_items(node, items) {
            self.claiming.hosts_changed(now);
            self.hand_over_vacated(now);
        }
    }

    fn host_share(&mut self, node: Creation, share: Option<u16>, now: Instant) {
        if self.hosts.set_share(node, share) {
            self.claiming.hosts_changed(now);
        }
    }

    fn host_gone(&mut self, node: Creation, was_lost: bool, now: Instant) {
        if self.hosts.remove(node, was_lost) {
            self.claiming.hosts_changed(now);
        }
    }

    fn heard(&mut self, node: Creation, now: Instant) {
        if self.hosts.set_answered(node) {
            self.hand_over_vacated(now);
            self.check_handed_over(now);
        }
    }

    fn holder_changed(
        &mut self,
        item: ItemId,
        holder: Option<ItemHolder>,
        was_lost: bool,
        now: Instant,
    ) {
        let Some(known) = self.items.get(&item) else {
            return;
        };
        let before = known.holder;
        self.items.set_holder(&item, holder, self.hosts.me());

        if holder.is_some() {
            self.claiming.set_held(&item, now);
        } else {
            self.claiming.set_free(item, before, was_lost, now);
        }
    }

    fn claimed(&mut self, item: ItemId, is_claimed: bool, now: Instant) {
        if is_claimed {
            self.claiming.claim_granted(&item);
            self.balance.got_item(&item);
            self.failing.got_item(&item, &mut self.items, now);
            self.items.start(item, now, &mut self.outputs);
        } else {
            self.claiming.claim_refused(&item, now);
        }
    }

    fn server_ended(&mut self, item: &ItemId, is_restarted: bool, now: Instant) {
        let next_holder = self
            .items
            .server_ended(item, is_restarted, now, &mut self.outputs);
        if let Some(to) = next_holder {
            self.offer(Arc::clone(item), to, 1, now);
        }
    }

    fn restart(&mut self, item: ItemId, now: Instant) {
        match self.failing.next_host(&item, &self.hosts, &self.items, now) {
            Some(to) => self.give_up(item, to, now),
            None => self.items.start(item, now, &mut self.outputs),
        }
    }

    fn give_up(&mut self, item: ItemId, to: Creation, now: Instant) {
        // Rebalancing would undo the move.
        self.balance.pause_until(now + STREAK_MEMORY);
        self.begin_handover(vec![Move { item, to }]);
    }

    fn lost(&mut self, item: &ItemId, winner: Pid, now: Instant) {
        self.failing.lost_item(item);
        self.items.lose(item, winner, &mut self.outputs);
        // A handover also ends this way, with the claim of the next host.
        self.check_handed_over(now);
    }

    /// Asks other hosts for the items that this one lacks.
    fn pull(&mut self, now: Instant) {
        self.balance.begin_check(now);
        // The loads are about to change while items are free.
        if self.claiming.has_free_items() {
            return;
        }

        if self.hosts.balancing().contains(&self.hosts.me()) {
            self.balance
                .pull(&self.hosts, &self.items, now, &mut self.outputs);
        } else {
            pull_covered(&self.hosts, &mut self.items, now, &mut self.outputs);
        }
    }

    /// Handles the request of another host for items.
    fn pulled(&mut self, pull: &Pull, now: Instant) {
        let to = pull.by;
        let Some(host) = self.hosts.get(to) else {
            return;
        };
        if self.hosts.is_stopping() || !host.is_trusted(now) {
            return;
        }

        // A host that does not balance only gets the slots of its share, and only gives items back
        // on its own.
        let balancing = self.hosts.balancing();
        if !balancing.contains(&to) {
            let moves = choose_covered(pull, &self.hosts, &self.items);
            return self.begin_handover(moves);
        }
        if !balancing.contains(&self.hosts.me()) {
            return;
        }

        let spare = self
            .balance
            .choose_spare(pull, &self.hosts, &self.items, now);
        match self.settings.notice {
            Some(notice) => {
                for item in spare {
                    self.items
                        .ask_to_vacate(item, to, notice, now, &mut self.outputs);
                }
            }
            None => {
                let moves = spare.into_iter().map(|item| Move { item, to }).collect();
                self.begin_handover(moves);
            }
        }
    }

    fn set_share(&mut self, share: Option<u16>, pinned: SortedSet<ItemId>, now: Instant) {
        self.shares.set_pinned(pinned);
        // These were decided under the previous share.
        self.balance.forget_requests();
        self.items.clear_needed();
        self.host_share(self.hosts.me(), share, now);

        if share.is_some() && !self.hosts.is_stopping() {
            self.hosts.probe_all(&mut self.outputs);
            self.shares.start_giving_back(now);
        } else {
            self.shares.stop_giving_back();
        }
        self.reopen_workers();
    }

    /// Begins to hand over the next batch of the items beyond the share.
    fn give_back(&mut self, now: Instant) {
        self.hosts.forget_old_crashes(now);
        // A request or its answer can be lost, and a silent host gets no item.
        self.hosts.probe_silent(&mut self.outputs);

        let moves = self.shares.choose_leaving(&self.hosts, &self.items, now);
        if !self.settings.are_workers() {
            return self.begin_handover(moves);
        }
        // Each check asks again, because a worker that is still starting misses the request.
        for Move { item, to } in moves {
            self.items
                .ask_to_finish_steps(item, to, now, &mut self.outputs);
        }
        self.reopen_workers();
    }

    fn reopen_workers(&mut self) {
        if !self.hosts.is_stopping() && self.settings.are_workers() {
            self.items.reopen_workers(&self.hosts, &mut self.outputs);
        }
    }

    fn stop(&mut self, now: Instant) {
        if !self.hosts.is_stopping() {
            self.hosts.stop();
            self.claiming.stop();
            self.balance.stop();
            self.shares.stop_giving_back();
            self.hosts.probe_all(&mut self.outputs);
        }
        self.check_handed_over(now);
    }

    fn resume(&mut self, now: Instant) {
        self.hosts.resume();
        self.batches.cancel_next();
        self.balance.start(now);
        self.claiming.resume(now);
    }
}
