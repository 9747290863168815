//! Pure: `Objections`, the members that were suspected wrongly, and the delayed votes against them.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use noex_core::Creation;
use noex_core::sorted::SortedMap;

use crate::proto::membership::context::Context;
use crate::proto::membership::message::{Cause, Update, Vote};
use crate::proto::membership::output::SessionId;

/// After a member was wrongly suspected, new votes about its silence are forwarded with a delay for
/// this long.
const DELAYED_VOTES_TIME: Duration = Duration::from_mins(5);

/// Delays votes against members that were wrongly suspected before, so that an objection can stop
/// these votes before they spread.
#[derive(Debug, Default)]
pub(super) struct Objections {
    /// For each wrongly suspected member, the time until which votes about its silence are ignored.
    /// An entry is kept for [`DELAYED_VOTES_TIME`] after that.
    alive_until: SortedMap<Creation, Instant>,
    /// The delayed votes in the order in which they are due, each with the session that it came
    /// from.
    delayed: VecDeque<(Instant, Vote, Option<SessionId>)>,
}

impl Objections {
    /// Records that this node or another one has just heard from a suspect.
    pub(super) fn heard(&mut self, suspect: Creation, cx: &Context) {
        let until = cx.now + cx.rules.ping_timeout() / 2;
        self.alive_until.insert(suspect, until);
    }

    /// Records that votes against a member proved wrong. Later votes against it are still counted,
    /// but are forwarded with a delay.
    pub(super) fn refuted(&mut self, suspect: Creation, now: Instant) {
        self.alive_until.entry(suspect).or_insert(now);
    }

    /// Gossips a vote. A vote about silence is delayed if its suspect was wrongly suspected before.
    /// The verdict is not delayed, because such a vote only counts after the detection time anyway.
    pub(super) fn forward(&mut self, mut vote: Vote, from: Option<SessionId>, cx: &mut Context) {
        if vote.cause == Cause::Closed || !self.alive_until.contains_key(&vote.suspect.creation) {
            return cx.gossip(Update::Vote(vote), from);
        }
        let delay = cx.rules.heartbeat_interval / 10;
        vote.age = vote.age.saturating_add(delay);
        self.delayed.push_back((cx.now + delay, vote, from));
    }

    /// Drops the delayed votes against a member, and returns their number.
    pub(super) fn revoke(&mut self, suspect: Creation) -> usize {
        let before = self.delayed.len();
        self.delayed
            .retain(|(_, vote, _)| vote.suspect.creation != suspect);
        before - self.delayed.len()
    }

    /// Gossips the delayed votes that are due.
    pub(super) fn flush(&mut self, cx: &mut Context) {
        while let Some((_, vote, from)) = self.delayed.pop_front_if(|(at, _, _)| *at <= cx.now) {
            cx.gossip(Update::Vote(vote), from);
        }
    }

    pub(super) fn expire(&mut self, now: Instant) {
        self.alive_until
            .retain(|_, until| *until + DELAYED_VOTES_TIME > now);
    }

    /// Whether the member was heard from so recently that it can't have been silent for long.
    pub(super) fn is_alive(&self, suspect: Creation, now: Instant) -> bool {
        self.alive_until.get(&suspect).is_some_and(|at| *at > now)
    }

    pub(super) fn timeout(&self) -> Option<Instant> {
        self.delayed.front().map(|(at, _, _)| *at)
    }
}
