//! Pure: `Departure`, which decides when the residents of a slot are asked to stop.
//!
//! A *resident* is an entity that still runs on this node, although its slot has left. It goes to
//! the *heir*: the new holder of the slot, or a caretaker if there is none. It is first asked to
//! stop after its queued messages, and then with more [`Urgency`], so that a long mailbox or a slow
//! `init` can't keep it here:
//!
//! | the residents | `InOrder` | `Now` | `EvenInInit` |
//! |---|---|---|---|
//! | are `Moving`, and may stay | at once | after `MOVE_DELAY` | never |
//! | are `Moving`, and must go | at once | after `MOVE_DELAY` | after `ENTITY_BACKLOG_MAX` |
//! | are `Ending`, and may stay | never | never | never |
//! | are `Ending`, and must go | at once | after `ENTITY_BACKLOG_MAX` | at the same time |
//!
//! A node that stops extends `ENTITY_BACKLOG_MAX` as far as its deadline allows.
//!
//! These times only decide on which node a message is handled. What is left in a mailbox goes with
//! its key.

use std::time::{Duration, Instant};

use noex_core::Creation;
use noex_core::id::EncodedKey;
use noex_core::sorted::SortedSet;
use noex_core::stop_budget::ENTITY_BACKLOG_MAX;

/// How long a resident that takes its state along works off its mailbox.
const MOVE_DELAY: Duration = Duration::from_millis(100);

/// How the residents were asked to stop. Each variant is more urgent than the one before it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Urgency {
    #[default]
    NotAsked,
    /// After the messages that were queued then.
    InOrder,
    /// After the current callback.
    Now,
    /// Even if `init` has not returned.
    EvenInInit,
}

/// Whether the holder knows which residents stay.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Check {
    /// It must be told now.
    #[default]
    Due,
    /// It must be told at this time.
    At(Instant),
    /// It was told, and nothing has changed since.
    Sent,
}

/// What becomes of the residents that stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Leaving {
    /// They continue with their states on a host.
    Moving,
    /// They can't move, or there is no host. So they only stop if they can't stay.
    Ending,
}

/// The result of [`Departure::poll`].
#[derive(Debug, Default)]
pub(crate) struct StopRequests {
    /// The request to make now.
    pub(crate) due: Option<Urgency>,
    /// When to poll again. `None` if no further request is planned.
    pub(crate) next_at: Option<Instant>,
}

/// How far the residents of one slot have come with leaving this node.
#[derive(Debug, Default)]
pub(crate) struct Departure {
    /// The node to which the residents go.
    heir: Option<Creation>,
    /// When the residents first had a holder to go to.
    pub(crate) heir_since: Option<Instant>,
    /// Whether the residents can't stay, because this node stops or is no host.
    must_go: bool,
    /// When the residents were first asked to stop. The later requests count from then.
    since: Option<Instant>,
    /// The most urgent request so far.
    pub(crate) urgency: Urgency,
    /// The movable residents that continue here, because their states could not go to the heir.
    pub(crate) staying: SortedSet<EncodedKey>,
    check: Check,
}

impl Departure {
    /// Records the node to which the residents can go, and whether they have to.
    pub(crate) fn update(&mut self, heir: Creation, must_go: bool) {
        if self.heir == Some(heir) && self.must_go == must_go {
            return;
        }
        self.heir = Some(heir);
        self.must_go = must_go;
        // A new heir does not know which residents stay.
        self.check = Check::Due;
        if !self.staying.is_empty() {
            // What has kept these residents here may have changed, so the requests begin again.
            self.staying.clear();
            self.since = None;
            self.urgency = Urgency::NotAsked;
        }
    }

    /// Records that all residents were asked to stop after their messages.
    pub(crate) fn begin(&mut self, now: Instant) {
        self.staying.clear();
        self.since.get_or_insert(now);
        self.urgency = self.urgency.max(Urgency::InOrder);
    }

    /// Returns the request that is due, and when the next one is. `stopping` is when the node began
    /// to stop, and `interrupt` is when its deadline requires that the residents do.
    pub(crate) fn poll(
        &mut self,
        leaving: Leaving,
        stopping: Option<Instant>,
        interrupt: Option<Instant>,
        now: Instant,
    ) -> StopRequests {
        let mut requests = StopRequests::default();
        if leaving == Leaving::Ending && !self.must_go {
            return requests;
        }

        let since = *self.since.get_or_insert(now);
        // A slot that leaves late must not prolong the stop of its node.
        let stop_at = match stopping {
            Some(stopping) => stopping.min(since) + ENTITY_BACKLOG_MAX,
            None => since + ENTITY_BACKLOG_MAX,
        };
        let stop_at = interrupt.map_or(stop_at, |interrupt| interrupt.max(stop_at));

        // If several requests are due, only the most urgent one is made.
        for urgency in [Urgency::InOrder, Urgency::Now, Urgency::EvenInInit] {
            let at = match urgency {
                _ if urgency <= self.urgency => continue,
                Urgency::NotAsked | Urgency::InOrder => since,
                // A resident that moves takes its state along, so it can stop early.
                Urgency::Now if leaving == Leaving::Moving => since + MOVE_DELAY,
                Urgency::Now => stop_at,
                Urgency::EvenInInit if self.must_go => stop_at,
                Urgency::EvenInInit => continue,
            };
            if at <= now {
                self.urgency = urgency;
                requests.due = Some(urgency);
            } else if requests.next_at.is_none() {
                requests.next_at = Some(at);
            }
        }
        requests
    }

    /// Returns `true` if a running `init` has had as much time as a stop would give it.
    pub(crate) fn is_init_overdue(&self, now: Instant) -> bool {
        self.heir_since
            .is_some_and(|since| now >= since + ENTITY_BACKLOG_MAX)
    }

    /// Records that a resident continues here.
    pub(crate) fn stay(&mut self, key: EncodedKey) {
        self.staying.insert(key);
        self.check = Check::Due;
    }

    /// Returns whether the holder must be told which residents stay. A check that is due counts as
    /// sent from then on.
    pub(crate) fn poll_check(&mut self, now: Instant) -> Check {
        match self.check {
            Check::Sent => Check::Sent,
            Check::At(at) if at > now => Check::At(at),
            Check::At(_) | Check::Due => {
                self.check = Check::Sent;
                Check::Due
            }
        }
    }

    /// Makes the check due at the time `at`, because `peer` has not taken it.
    pub(crate) fn check_again(&mut self, peer: Creation, at: Instant) {
        // An earlier heir no longer needs to know.
        if self.heir == Some(peer) {
            self.check = Check::At(at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Urgency::{EvenInInit, InOrder, Now};
    use super::*;

    /// Returns the requests with their times in milliseconds.
    fn requests(leaving: Leaving, must_go: bool) -> Vec<(Urgency, u128)> {
        let mut departure = Departure::default();
        departure.update(Creation::from_bits(1), must_go);
        let began = crate::clock::now();
        let mut requests = Vec::new();
        let mut next_at = Some(began);
        while let Some(now) = next_at {
            let polled = departure.poll(leaving, None, None, now);
            if let Some(urgency) = polled.due {
                requests.push((urgency, (now - began).as_millis()));
            }
            next_at = polled.next_at;
        }
        requests
    }

    #[test]
    fn residents_are_asked_to_stop_if_they_can_move_or_their_node_stops() {
        assert_eq!(requests(Leaving::Ending, false), []);
        assert_eq!(requests(Leaving::Moving, false), [(InOrder, 0), (Now, 100)]);
        assert_eq!(
            requests(Leaving::Ending, true),
            [(InOrder, 0), (EvenInInit, 10_000)]
        );
        let all = [(InOrder, 0), (Now, 100), (EvenInInit, 10_000)];
        assert_eq!(requests(Leaving::Moving, true), all);
    }
}
