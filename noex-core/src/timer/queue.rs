//! Pure: `TimerQueue`, the timers of one shard, ordered by the time at which they are due.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Instant;

use crate::id::{Pid, TimerRef};

/// How many timers of one owner are searched for one that is due.
const SEARCHED_MAX: usize = 16;

/// The running timers of one shard, each with a value that is returned when it is due.
#[derive(Debug)]
pub(super) struct TimerQueue<T> {
    last_id: u64,
    id_step: u64,
    due: BTreeMap<(Instant, TimerRef), (Pid, T)>,
    owned: BTreeMap<(Pid, TimerRef), Instant>,
}

impl<T> TimerQueue<T> {
    /// Creates queue number `index` of `count`, which never give two timers the same number.
    pub(super) const fn new(index: u64, count: u64) -> Self {
        Self {
            last_id: index,
            id_step: count,
            due: BTreeMap::new(),
            owned: BTreeMap::new(),
        }
    }

    /// Adds a timer that belongs to `owner`.
    pub(super) fn insert(&mut self, owner: Pid, at: Instant, value: T) -> TimerRef {
        let timer = self.next_number();
        self.insert_again(owner, timer, at, value);
        timer
    }

    pub(super) const fn next_number(&mut self) -> TimerRef {
        self.last_id += self.id_step;
        TimerRef::from_bits(self.last_id)
    }

    /// Starts a timer with a given number. Replaces the timer with this number if it is still
    /// running.
    pub(super) fn insert_again(&mut self, owner: Pid, timer: TimerRef, at: Instant, value: T) {
        if let Some(before) = self.owned.insert((owner, timer), at) {
            self.due.remove(&(before, timer));
        }
        self.due.insert((at, timer), (owner, value));
    }

    /// Removes a timer, if it is running and belongs to `owner`.
    pub(super) fn remove(&mut self, owner: Pid, timer: TimerRef) -> Option<(Instant, T)> {
        let at = self.owned.remove(&(owner, timer))?;
        let (_, value) = self.due.remove(&(at, timer))?;
        Some((at, value))
    }

    /// Removes all timers of `owner`.
    pub(super) fn remove_all(&mut self, owner: Pid) -> Vec<T> {
        let mut values = Vec::new();
        for ((_, timer), at) in self.owned.extract_if(timers_of(owner), |_, _| true) {
            if let Some((_, value)) = self.due.remove(&(at, timer)) {
                values.push(value);
            }
        }
        values
    }

    /// Removes and returns the earliest timer that is due. If several have the same time, the
    /// oldest one is first.
    pub(super) fn poll_due(&mut self, now: Instant) -> Option<(TimerRef, T)> {
        let first = self.due.first_entry()?;
        let (deadline, _) = *first.key();
        if deadline > now {
            return None;
        }
        let ((_, timer), (owner, value)) = first.remove_entry();
        self.owned.remove(&(owner, timer));
        Some((timer, value))
    }

    pub(super) fn due_at(&self, owner: Pid, timer: TimerRef) -> Option<Instant> {
        self.owned.get(&(owner, timer)).copied()
    }

    /// Returns `false` if no timer of `owner` is due. For an owner with many timers, the timers of
    /// all owners count.
    pub(super) fn may_have_due(&self, owner: Pid, now: impl FnOnce() -> Instant) -> bool {
        let Some(first) = self.poll_timeout() else {
            return false;
        };
        let now = now();
        if first > now {
            return false;
        }
        let mut own = self.owned.range(timers_of(owner)).enumerate();
        own.any(|(searched, (_, at))| *at <= now || searched == SEARCHED_MAX)
    }

    /// When the next timer is due.
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.due.first_key_value().map(|((at, _), _)| *at)
    }
}

const fn timers_of(owner: Pid) -> RangeInclusive<(Pid, TimerRef)> {
    (owner, TimerRef::from_bits(0))..=(owner, TimerRef::from_bits(u64::MAX))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::id::Creation;

    #[expect(clippy::disallowed_methods, reason = "any instant will do")]
    fn setting() -> (TimerQueue<&'static str>, Instant, [Pid; 2]) {
        let pids = [1, 2].map(|serial| Pid::new(Creation::from_bits(7), serial));
        (TimerQueue::new(0, 1), Instant::now(), pids)
    }

    fn drain(queue: &mut TimerQueue<&'static str>, now: Instant) -> Vec<&'static str> {
        std::iter::from_fn(|| queue.poll_due(now).map(|(_, value)| value)).collect()
    }

    #[test]
    fn timers_are_due_in_the_order_of_their_times_and_then_of_their_numbers() {
        let (mut queue, now, [one, two]) = setting();
        let second = Duration::from_secs(1);
        queue.insert(one, now + 2 * second, "late");
        queue.insert(two, now + second, "first");
        queue.insert(one, now + second, "second");
        assert_eq!(drain(&mut queue, now), [""; 0]);
        assert_eq!(queue.poll_timeout(), Some(now + second));
        assert_eq!(drain(&mut queue, now + second), ["first", "second"]);
        assert_eq!(queue.poll_timeout(), Some(now + 2 * second));
        assert_eq!(drain(&mut queue, now + 3 * second), ["late"]);
        assert_eq!((queue.poll_timeout(), queue.owned.len()), (None, 0));
    }

    #[test]
    fn a_timer_can_only_be_removed_by_its_owner_and_only_once() {
        let (mut queue, now, [one, two]) = setting();
        let timer = queue.insert(one, now, "its");
        assert_eq!(queue.remove(two, timer), None);
        assert_eq!(queue.due_at(one, timer), Some(now));
        assert_eq!(queue.remove(one, timer), Some((now, "its")));
        assert_eq!(queue.remove(one, timer), None);
        assert_eq!(drain(&mut queue, now), [""; 0]);
    }

    #[test]
    fn a_timer_that_is_started_again_is_only_due_at_its_new_time() {
        let (mut queue, now, [one, _]) = setting();
        let timer = queue.insert(one, now, "once");
        queue.insert_again(one, timer, now + Duration::from_secs(1), "again");
        assert_eq!(drain(&mut queue, now), [""; 0]);
        assert_eq!(drain(&mut queue, now + Duration::from_secs(1)), ["again"]);
    }

    #[test]
    fn a_due_timer_is_found_behind_any_number_of_later_ones() {
        for later in 0..2 * SEARCHED_MAX {
            let (mut queue, now, [one, two]) = setting();
            for _ in 0..later {
                queue.insert(one, now + Duration::from_secs(1), "later");
            }
            assert!(!queue.may_have_due(one, || now));
            queue.insert(one, now, "due");
            assert!(queue.may_have_due(one, || now));
            assert!(!queue.may_have_due(two, || now));
        }
    }

    #[test]
    fn all_timers_of_an_owner_can_be_removed_at_once() {
        let (mut queue, now, [one, two]) = setting();
        queue.insert(one, now, "a");
        queue.insert(two, now, "kept");
        queue.insert(one, now, "b");
        assert_eq!(queue.remove_all(one), ["a", "b"]);
        assert_eq!(drain(&mut queue, now), ["kept"]);
    }
}
