//! Pure: when a node sends the changes of its entries.
//!
//! Each delta is flooded over all edges of the cluster, however small it is. Slots change their
//! holders one by one, and by the thousand. So their changes are collected for a moment.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::event::Output;
use super::machine::Machine;
use super::message::{Confirm, Message};

/// How long the changes of slots are collected, for each other member. So a node receives at most
/// about a thousand such deltas per second, unless the delay is at its limit.
const DELAY_PER_MEMBER: Duration = Duration::from_millis(1);

/// A move takes three deltas in a row, and calls wait for it.
const DELAY_MAX: Duration = Duration::from_millis(50);

impl Machine {
    /// Sends what an input has changed, unless it has only changed slots.
    pub(super) fn send_or_collect_changes(&mut self, now: Instant) {
        if !self.local.has_only_slot_changes() || self.origins.is_empty() {
            self.send_changes();
        } else if self.send_at.is_none() {
            let members = u32::try_from(self.nodes().count()).unwrap_or(u32::MAX);
            self.send_at = Some(now + DELAY_MAX.min(DELAY_PER_MEMBER * members));
        }
    }

    /// Sends the changes of this node's entries to its neighbours. The nodes that have to confirm
    /// them get them too, followed by the question.
    pub(super) fn send_changes(&mut self) {
        self.send_at = None;
        let asked = self.confirmations.to_ask();
        while let Some(delta) = self.local.poll_delta(self.budget) {
            let neighbours = self.neighbours.except(None).into_iter();
            let to: BTreeSet<_> = neighbours.chain(asked.iter().copied()).collect();
            self.send_delta(to.into_iter().collect(), &delta);
        }
        let version = self.local.version();
        for to in asked {
            // The changes sent above arrive before this request, because both take the same route.
            let message = Message::Confirm(Confirm::new(version));
            self.outputs.push_back(Output::Send { to, message });
        }
        self.confirmations.set_asked(version);
        self.check_confirmations();
    }
}
