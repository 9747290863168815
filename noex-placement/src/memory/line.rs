//! Pure: `Line`, the order in which the keys that wait for memory start.
//!
//! Keys with calls take turns with the others, so that a backlog of messages delays no call, and
//! the other way round. Within each group, the oldest key is first. But a key whose calls would
//! probably be answered too late only starts if no other call waits. And a key that an entity has
//! called starts before those with other calls, because its caller keeps a place until then.

use std::time::{Duration, Instant};

use noex_core::call::deadline_after;
use noex_core::sorted::SortedMap;

/// A call that waits for the start of its entity.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WaitingCall {
    pub(crate) since: Instant,
    pub(crate) timeout: Duration,
    /// Whether its caller may be another entity.
    pub(crate) is_nested: bool,
}

/// What the messages of a waiting key need.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Need {
    has_call: bool,
    has_nested_call: bool,
    has_cast: bool,
    /// When the last of the calls has used three quarters of its time.
    late_at: Option<Instant>,
}

impl Need {
    /// Adds a call, or a cast for `None`.
    pub(crate) fn add(&mut self, call: Option<WaitingCall>) {
        let Some(call) = call else {
            self.has_cast = true;
            return;
        };
        let late_at = deadline_after(call.since.into(), call.timeout - call.timeout / 4).into_std();
        self.has_nested_call |= call.is_nested;
        self.has_call = true;
        self.late_at = self.late_at.max(Some(late_at));
    }

    fn is_late(&self, now: Instant) -> bool {
        !self.has_cast && self.late_at.is_some_and(|at| at <= now)
    }
}

/// Identifies an entry of a [`Line`]. Older entries have lower tickets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket(u64);

#[derive(Debug)]
pub(super) struct Line<T> {
    last: Ticket,
    /// The entries that could not start yet even with memory.
    unready: SortedMap<Ticket, (T, Need)>,
    nested_calls: SortedMap<Ticket, (T, Need)>,
    calls: SortedMap<Ticket, (T, Need)>,
    others: SortedMap<Ticket, (T, Need)>,
    is_turn_of_others: bool,
}

impl<T> Default for Line<T> {
    fn default() -> Self {
        Self {
            last: Ticket::default(),
            unready: SortedMap::new(),
            nested_calls: SortedMap::new(),
            calls: SortedMap::new(),
            others: SortedMap::new(),
            is_turn_of_others: false,
        }
    }
}

impl<T> Line<T> {
    /// Adds an entry, which is skipped until it is [ready](Self::set_ready).
    pub(super) fn add(&mut self, value: T, need: Need) -> Ticket {
        self.last.0 += 1;
        self.unready.insert(self.last, (value, need));
        self.last
    }

    pub(super) fn set_ready(&mut self, ticket: Ticket) {
        if let Some((value, need)) = self.unready.remove(&ticket) {
            self.insert_ready(ticket, value, need);
        }
    }

    /// Adds a message to the [`Need`] of an entry.
    pub(super) fn add_message(&mut self, ticket: Ticket, call: Option<WaitingCall>) {
        if let Some((_, need)) = self.unready.get_mut(&ticket) {
            need.add(call);
        } else if let Some((value, mut need)) = self.remove(ticket) {
            need.add(call);
            self.insert_ready(ticket, value, need);
        }
    }

    pub(super) fn remove(&mut self, ticket: Ticket) -> Option<(T, Need)> {
        let groups = [
            &mut self.nested_calls,
            &mut self.calls,
            &mut self.others,
            &mut self.unready,
        ];
        groups.into_iter().find_map(|group| group.remove(&ticket))
    }

    /// Removes and returns the entry that starts next.
    pub(super) fn pop(&mut self, now: Instant) -> Option<T> {
        let calls = if self.nested_calls.is_empty() {
            &mut self.calls
        } else {
            &mut self.nested_calls
        };
        if calls.is_empty() || (self.is_turn_of_others && !self.others.is_empty()) {
            self.is_turn_of_others = false;
            let (_, (value, _)) = self.others.pop_first()?;
            return Some(value);
        }

        self.is_turn_of_others = true;
        let in_time = calls.iter().find(|(_, (_, need))| !need.is_late(now));
        let (&ticket, _) = in_time.or_else(|| calls.first_key_value())?;
        let (value, _) = calls.remove(&ticket)?;
        Some(value)
    }

    /// Returns the number of entries that are ready.
    pub(super) fn ready(&self) -> usize {
        self.nested_calls.len() + self.calls.len() + self.others.len()
    }

    fn insert_ready(&mut self, ticket: Ticket, value: T, need: Need) {
        if need.has_nested_call {
            self.nested_calls.insert(ticket, (value, need));
        } else if need.has_call {
            self.calls.insert(ticket, (value, need));
        } else {
            self.others.insert(ticket, (value, need));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::now;

    const SECOND: Duration = Duration::from_secs(1);

    const fn call(since: Instant, timeout: Duration) -> WaitingCall {
        WaitingCall {
            since,
            timeout,
            is_nested: false,
        }
    }

    /// Adds a ready entry with a cast, or with a call that has this time-out.
    fn add(line: &mut Line<&'static str>, name: &'static str, seconds: Option<u32>) -> Ticket {
        let ticket = line.add(name, Need::default());
        line.add_message(ticket, seconds.map(|seconds| call(now(), seconds * SECOND)));
        line.set_ready(ticket);
        ticket
    }

    fn order(line: &mut Line<&'static str>, now: Instant) -> Vec<&'static str> {
        std::iter::from_fn(|| line.pop(now)).collect()
    }

    #[test]
    fn calls_take_turns_with_a_backlog() {
        let mut line = Line::default();
        let tickets = ["a", "b", "c", "d"].map(|name| add(&mut line, name, None));
        add(&mut line, "call", Some(60));
        line.add_message(tickets[3], Some(call(now(), Duration::MAX)));
        assert_eq!(order(&mut line, now()), ["d", "a", "call", "b", "c"]);
    }

    #[test]
    fn calls_that_have_used_most_of_their_time_come_last() {
        let mut line = Line::default();
        let tickets = ["late", "again", "cast"].map(|name| add(&mut line, name, Some(40)));
        add(&mut line, "patient", Some(600));
        line.add_message(tickets[1], Some(call(now() + 20 * SECOND, 40 * SECOND)));
        line.add_message(tickets[2], None);
        let expected = ["again", "cast", "patient", "late"];
        assert_eq!(order(&mut line, now() + 31 * SECOND), expected);
    }

    #[test]
    fn entries_that_are_removed_or_not_ready_do_not_start() {
        let mut line = Line::default();
        line.add("unready", Need::default());
        let gone = add(&mut line, "gone", Some(5));
        line.remove(gone);
        line.set_ready(gone);
        assert_eq!(line.ready(), 0);
        assert_eq!(line.pop(now()), None);
    }
}
