//! Pure: `Batches`, when a stopping host hands over its items, and which ones.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::item::Move;
use super::successors::Successors;

/// How long a stopping host waits for one batch of items to be handed over before it begins the
/// next batch anyway.
pub(super) const BATCH_TIMEOUT: Duration = Duration::from_millis(125);

/// The batches in which a stopping host hands over its items.
#[derive(Debug)]
pub(super) struct Batches {
    size: usize,
    /// See [`Input::AwaitTurn`](super::Input::AwaitTurn).
    waits_for_turn: bool,
    /// See [`Input::KeepTheRest`](super::Input::KeepTheRest).
    keeps_the_rest: bool,
    /// The time at which the next batch begins, even if the current one is not finished.
    next_at: Option<Instant>,
}

impl Batches {
    pub(super) const fn new(size: usize) -> Self {
        Self {
            size,
            waits_for_turn: false,
            keeps_the_rest: false,
            next_at: None,
        }
    }

    pub(super) const fn expect_turn(&mut self) {
        self.waits_for_turn = true;
    }

    pub(super) const fn take_turn(&mut self) {
        self.waits_for_turn = false;
    }

    pub(super) const fn keep_the_rest(&mut self) {
        self.keeps_the_rest = true;
    }

    /// Chooses the items of the next batch and their hosts. If it is full, and further items could
    /// move, sets the time of the batch after it.
    pub(super) fn choose(&mut self, successors: &Successors<'_>, now: Instant) -> Vec<Move> {
        self.next_at = None;
        let mut loads = successors.items.loads_after_handovers(successors.hosts);
        let mut moves = Vec::new();
        for (id, item) in successors.items.iter() {
            if !item.can_move() {
                continue;
            }
            if moves.len() == self.size {
                self.next_at = Some(now + BATCH_TIMEOUT);
                break;
            }
            if let Some(to) = successors.emptiest_host(id, &loads, None) {
                loads.add(to);
                let item = Arc::clone(id);
                moves.push(Move { item, to });
            }
        }
        moves
    }

    /// Sets the time of the next batch, unless it has one.
    pub(super) fn plan_next(&mut self, now: Instant) {
        if self.next_at.is_none() {
            self.next_at = Some(now + BATCH_TIMEOUT);
        }
    }

    pub(super) const fn cancel_next(&mut self) {
        self.next_at = None;
    }

    pub(super) const fn next_at(&self) -> Option<Instant> {
        self.next_at
    }

    pub(super) const fn waits_for_turn(&self) -> bool {
        self.waits_for_turn
    }

    pub(super) const fn keeps_the_rest(&self) -> bool {
        self.keeps_the_rest
    }
}
