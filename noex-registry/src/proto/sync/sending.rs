//! Pure: when a node sends the changes of its entries.
//!
//! Each delta is flooded over all edges of the cluster, however small it is. Slots change their
//! holders one by one, and by the thousand. So their changes are collected for a moment. So
//! are changes of members and questions, but only in a *streak*: when many follow each other closely.
//!
//! The delay is 1 ms per other member, and at most 50 ms. A change that is not collected sends the
//! others at once, and so does a question or an answer in a round. In a streak, the first eight
//! changes go out at once. So does a request if no other one is unanswered, so that a loop that
//! awaits each `enter` waits for no timer.

use std::time::{Duration, Instant};

use noex_core::sorted::SortedSet;

use super::message::{Confirm, Message};
use crate::proto::entries::local_entries::Urgency;
use crate::proto::event::Output;
use crate::proto::machine::Machine;

/// How long changes are collected, for each other member. So a node receives at most
/// about a thousand such deltas per second, unless the delay is at its limit.
const DELAY_PER_MEMBER: Duration = Duration::from_millis(1);

/// A move takes three deltas in a row, and calls wait for it.
const DELAY_MAX: Duration = Duration::from_millis(50);

/// How many changes of members and questions are sent at once, before a streak is collected.
const UNCOLLECTED_MAX: u32 = 8;

impl Machine {
    /// Sends what an input has changed or asked, unless that is collected.
    pub(in crate::proto) fn send_or_collect_changes(&mut self, now: Instant) {
        let has_question = self.confirmations.has_unasked();
        let can_wait = match self.local.urgency(self.budget) {
            _ if self.origins.is_empty() => false,
            Some(Urgency::Immediate) => false,
            Some(Urgency::Slot) => true,
            None if !has_question => false,
            Some(Urgency::Member) | None => {
                if now >= self.streak_end {
                    self.streak = 0;
                }
                self.streak = self.streak.saturating_add(1);
                self.streak_end = now + self.collecting_delay();
                // A caller that awaits one confirmation after the other never waits for the timer.
                let is_only_question = has_question && !self.confirmations.has_unanswered();
                self.streak > UNCOLLECTED_MAX && !is_only_question
            }
        };

        if !can_wait {
            self.send_changes();
        } else if self.send_at.is_none() {
            self.send_at = Some(now + self.collecting_delay());
        }
    }

    /// Asks the nodes again that are late with a confirmation.
    pub(in crate::proto) fn repeat_requests(&mut self, now: Instant) {
        for (to, version) in self.confirmations.take_due(now) {
            let message = Message::Confirm(Confirm::new(version));
            self.outputs.push_back(Output::Send { to, message });
        }
    }

    /// Sends the changes of this node's entries to its neighbours. The nodes that have to confirm
    /// them get them too, followed by the question.
    pub(in crate::proto) fn send_changes(&mut self) {
        self.send_at = None;
        let asked = self.confirmations.to_ask();
        while let Some(delta) = self.local.poll_delta(self.budget) {
            let neighbours = self.neighbours.except(None).into_iter();
            let to: SortedSet<_> = neighbours.chain(asked.iter().copied()).collect();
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

    fn collecting_delay(&self) -> Duration {
        let members = u32::try_from(self.nodes().count()).unwrap_or(u32::MAX);
        DELAY_MAX.min(DELAY_PER_MEMBER * members)
    }
}
