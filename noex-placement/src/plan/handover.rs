//! Pure: the steps with which an item moves from one host to another. They are methods of
//! `Placement`, because each of them concerns several of its parts.

use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::Creation;

use super::event::{ItemId, Offer, Output, OwnOffer};
use super::item::{Move, Server, State};
use super::placement::Placement;
use super::successors::Successors;

/// How long a host waits before it tries again, after an offer was refused.
const REFUSED_DELAY: Duration = Duration::from_millis(100);

/// A stopping host asks a silent one again after this many attempts to offer it an item.
const ATTEMPTS_PER_PROBE: u32 = 10;

impl Placement {
    /// Answers the offer of another host.
    pub(super) fn offered(&mut self, id: ItemId, offer: Offer) {
        let is_taken = !self.hosts.is_stopping()
            && self.items.state(&id) == Some(State::Elsewhere)
            && (self.hosts.is_in_first_tier(&id)
                || self.hosts.own().covers(&self.items[&id])
                || offer.is_needed);
        if !is_taken {
            return self.outputs.push_back(Output::Refuse { item: id, offer });
        }
        if offer.is_needed {
            // Otherwise the next check of the share would give the item back.
            self.items.set_needed(&id);
            self.hosts.set_refused_by_ordinary(&id);
        }
        self.outputs.push_back(Output::TakeOver { item: id, offer });
    }

    /// Gives an item to a host that may be able to load its states.
    pub(super) fn pass_on(&mut self, item: ItemId, to: Creation) {
        if self.items.can_move(&item) {
            self.items.set_needed(&item);
            self.begin_handover(vec![Move { item, to }]);
        }
    }

    /// Hands over an item whose server has run empty.
    pub(super) fn vacated(&mut self, item: ItemId, now: Instant) {
        if !self.items.can_move(&item) {
            return;
        }

        // The host that has asked may have got other items since.
        let loads = self.items.loads_after_handovers(&self.hosts);
        if let Some(to) = self.successors().emptiest_host(&item, &loads, None)
            && (self.hosts.is_stopping() || self.hosts[to].is_trusted(now))
        {
            self.begin_handover(vec![Move { item, to }]);
        } else if let Some(asked) = self.items[&item].asked {
            self.begin_handover(vec![Move { item, to: asked.by }]);
        } else {
            self.items.set_vacated(&item);
        }
    }

    /// Hands over the items that ran empty while no other host could take them.
    pub(super) fn hand_over_vacated(&mut self, now: Instant) {
        let vacated = self.items.iter().filter(|(_, item)| item.is_vacated);
        let ids: Vec<ItemId> = vacated.map(|(id, _)| Arc::clone(id)).collect();
        for id in ids {
            self.vacated(id, now);
        }
    }

    /// If this host is stopping and no item is moving, begins the next batch, or reports that the
    /// handover is complete.
    pub(super) fn check_handed_over(&mut self, now: Instant) {
        if !self.hosts.is_stopping() || self.batches.waits_for_turn() {
            return;
        }
        if self.items.is_any_moving() {
            // One busy server, which may have begun to move before the stop, must not keep the rest.
            if self.items.can_any_move() {
                self.batches.plan_next(now);
            }
            return;
        }
        self.hand_over_batch(now);
        if !self.items.is_any_moving() {
            self.outputs.push_back(Output::HandedOver);
        }
    }

    pub(super) fn hand_over_batch(&mut self, now: Instant) {
        let successors = self.shares.successors(&self.hosts, &self.items);
        let moves = self.batches.choose(&successors, now);
        self.begin_handover(moves);
    }

    /// Begins to hand over items to other hosts. Callers are told to wait before the servers stop.
    pub(super) fn begin_handover(&mut self, moves: Vec<Move>) {
        if self.batches.keeps_the_rest() || moves.is_empty() {
            return;
        }
        let mut items = Vec::with_capacity(moves.len());
        for Move { item, to } in moves {
            self.items.set_announced(&item, to);
            items.push(item);
        }
        self.outputs.push_back(Output::AnnounceHandover(items));
    }

    /// Continues a handover after the callers were told to wait. Stops the server, or offers the
    /// item at once if the server has already ended.
    pub(super) fn handover_announced(&mut self, item: ItemId, now: Instant) {
        let Some(State::Announced { to }) = self.items.state(&item) else {
            return;
        };
        if self.items[&item].server == Server::Ended {
            self.offer(item, to, 1, now);
        } else {
            self.items.stop_in_order(item, to, &mut self.outputs);
        }
    }

    pub(super) fn offer(&mut self, item: ItemId, to: Creation, attempt: u32, now: Instant) {
        let Some(host) = self.hosts.get(to) else {
            return self.offer_failed(item, to, attempt, now);
        };
        let is_forced = self.hosts.is_stopping() && host.has_refused(&item);
        let is_needed = host.has_share()
            && (self.items[&item].is_needed || self.successors().needs_any_host(&item));
        let is_silent = self.hosts.is_stopping() && !host.has_answered();

        self.items.set_offered(&item, to, attempt);
        if is_silent {
            // An offer can't be withdrawn, so a frozen host would keep the item from the others.
            // The offer is not sent, and counts as refused.
            if attempt.is_multiple_of(ATTEMPTS_PER_PROBE) {
                self.outputs.push_back(Output::Probe(to));
            }
            return self.offer_refused(item, attempt, now);
        }
        self.outputs.push_back(Output::Offer(OwnOffer {
            item,
            to,
            attempt,
            is_forced,
            is_needed,
        }));
    }

    pub(super) fn offer_refused(&mut self, item: ItemId, attempt: u32, now: Instant) {
        self.items.end_offer(item, attempt, now + REFUSED_DELAY);
    }

    /// Handles a failed offer. If this host is stopping, it offers the item again, if possible to
    /// another host. Otherwise it keeps the item.
    pub(super) fn offer_failed(&mut self, item: ItemId, to: Creation, attempt: u32, now: Instant) {
        if !self.hosts.is_stopping() {
            return self.items.take_back(item, attempt, &mut self.outputs);
        }

        let loads = self.items.loads_after_handovers(&self.hosts);
        match self.successors().emptiest_host(&item, &loads, Some(to)) {
            Some(next) => self.offer(item, next, attempt + 1, now),
            None => {
                self.items.release(item, attempt, &mut self.outputs);
                self.check_handed_over(now);
            }
        }
    }

    fn successors(&self) -> Successors<'_> {
        self.shares.successors(&self.hosts, &self.items)
    }
}
