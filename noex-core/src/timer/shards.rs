//! `TimerShards`: the timers of a node, split by their owners, and merged again when they are due.
//!
//! Each shard with timers has an entry in the *schedule*, at or before its first deadline. The entry
//! stays when a timer is cancelled, so resetting a timer only locks its shard.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use parking_lot::Mutex;

use super::queue::TimerQueue;
use crate::cores::Padded;
use crate::id::{Pid, TimerRef};

/// The index of no shard.
const NO_SHARD: usize = usize::MAX;

pub(super) struct TimerShards<T> {
    shards: Box<[Padded<Mutex<Shard<T>>>]>,
    /// When to look at which shard. It is locked after a shard.
    schedule: Padded<Mutex<BTreeSet<(Instant, usize)>>>,
    /// The shard of the timer that has left its queue, and may not have been posted yet. It is set
    /// under the lock of that shard.
    posting: Padded<AtomicUsize>,
}

struct Shard<T> {
    index: usize,
    queue: TimerQueue<T>,
    /// The time of its entry in the schedule.
    scheduled: Option<Instant>,
}

impl<T> TimerShards<T> {
    /// `count` must be a power of two.
    pub(super) fn new(count: usize) -> Self {
        let shard = |index| {
            Padded::new(Mutex::new(Shard {
                index,
                queue: TimerQueue::new(index as u64, count as u64),
                scheduled: None,
            }))
        };
        Self {
            shards: (0..count).map(shard).collect(),
            schedule: Padded::default(),
            posting: Padded::new(AtomicUsize::new(NO_SHARD)),
        }
    }

    /// Lets `add` add a timer of `owner`. Also returns `true` if the
    /// [timeout](Self::poll_timeout) has changed.
    pub(super) fn add<R>(
        &self,
        owner: Pid,
        add: impl FnOnce(&mut TimerQueue<T>) -> R,
    ) -> (R, bool) {
        let mut shard = self.shard_of(owner).lock();
        let before = shard.queue.poll_timeout();
        let added = add(&mut shard.queue);
        let first = shard.queue.poll_timeout();

        let mut has_changed = false;
        if shard.scheduled.is_none() || first < shard.scheduled {
            has_changed = self.reschedule(&mut shard);
        }
        if self.shards.len() == 1 {
            has_changed = first != before;
        }
        (added, has_changed)
    }

    /// Returns a number for a timer that is due `now`, and that the caller posts. Returns `None` if
    /// that timer could overtake an earlier one of `owner`.
    pub(super) fn skip_queue(&self, owner: Pid, now: impl FnOnce() -> Instant) -> Option<TimerRef> {
        let mut shard = self.shard_of(owner).lock();
        let is_posting = self.posting.load(Ordering::Acquire) == shard.index;
        if is_posting || shard.queue.may_have_due(owner, now) {
            return None;
        }
        Some(shard.queue.next_number())
    }

    pub(super) fn remove(&self, owner: Pid, timer: TimerRef) -> Option<(Instant, T)> {
        self.shard_of(owner).lock().queue.remove(owner, timer)
    }

    pub(super) fn remove_all(&self, owner: Pid) -> Vec<T> {
        self.shard_of(owner).lock().queue.remove_all(owner)
    }

    pub(super) fn due_at(&self, owner: Pid, timer: TimerRef) -> Option<Instant> {
        self.shard_of(owner).lock().queue.due_at(owner, timer)
    }

    /// Removes and returns the earliest timer of all shards, if it is due. The timer counts as
    /// posted at the next call.
    pub(super) fn poll_due(&self, now: Instant) -> Option<(TimerRef, T)> {
        self.posting.store(NO_SHARD, Ordering::Release);
        loop {
            let (at, index) = *self.schedule.lock().first()?;
            if at > now {
                return None;
            }
            let mut shard = self.shards[index].lock();
            if shard.scheduled != Some(at) {
                continue;
            }

            // A timer that is due after `at` can be later than the first one of another shard.
            let due = shard.queue.poll_due(at);
            self.reschedule(&mut shard);
            if due.is_some() {
                self.posting.store(index, Ordering::Release);
                return due;
            }
        }
    }

    /// Returns when to call [`poll_due`](Self::poll_due) again. With several shards, this can be
    /// early. With one, it is exact, because each wake-up is a step of a seeded run.
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        if let [only] = &*self.shards {
            return only.lock().queue.poll_timeout();
        }
        self.schedule.lock().first().map(|(at, _)| *at)
    }

    /// Moves the entry of a shard to its first deadline. Returns `true` if no entry is earlier.
    fn reschedule(&self, shard: &mut Shard<T>) -> bool {
        let mut schedule = self.schedule.lock();
        if let Some(before) = shard.scheduled {
            schedule.remove(&(before, shard.index));
        }
        shard.scheduled = shard.queue.poll_timeout();
        let Some(at) = shard.scheduled else {
            return false;
        };
        schedule.insert((at, shard.index));
        schedule.first() == Some(&(at, shard.index))
    }

    fn shard_of(&self, owner: Pid) -> &Mutex<Shard<T>> {
        &self.shards[owner.serial() as usize & (self.shards.len() - 1)]
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::id::Creation;

    /// Timers that have their delay in seconds as their value.
    struct Setting {
        shards: TimerShards<u64>,
        now: Instant,
    }

    impl Setting {
        #[expect(clippy::disallowed_methods, reason = "any instant will do")]
        fn new(count: usize) -> Self {
            Self {
                shards: TimerShards::new(count),
                now: Instant::now(),
            }
        }

        fn at(&self, seconds: u64) -> Instant {
            self.now + Duration::from_secs(seconds)
        }

        fn start(&self, owner: Pid, seconds: u64) -> (TimerRef, bool) {
            let at = self.at(seconds);
            self.shards
                .add(owner, |queue| queue.insert(owner, at, seconds))
        }

        fn drain(&self, seconds: u64) -> Vec<u64> {
            let due = std::iter::from_fn(|| self.shards.poll_due(self.at(seconds)));
            due.map(|(_, value)| value).collect()
        }
    }

    fn pid(serial: u64) -> Pid {
        Pid::new(Creation::from_bits(7), serial)
    }

    #[test]
    fn timers_of_all_shards_have_distinct_numbers_and_are_due_in_order_after_cancellations() {
        let setting = Setting::new(4);
        let mut numbers = BTreeSet::new();
        for step in 0..100 {
            let owner = pid(step % 7);
            let seconds = step * 37 % 100;
            let (timer, _) = setting.start(owner, seconds);
            assert!(numbers.insert(timer));
            if seconds % 3 != 2 {
                setting.shards.remove(owner, timer).unwrap();
            }
        }
        assert_eq!(setting.drain(50), Vec::from_iter((2..=50).step_by(3)));
        assert_eq!(setting.drain(100), Vec::from_iter((53..100).step_by(3)));
        assert_eq!(setting.shards.poll_timeout(), None);
    }

    #[test]
    fn only_an_earlier_timer_changes_the_timeout_of_several_shards() {
        let setting = Setting::new(4);
        let (timer, has_changed) = setting.start(pid(1), 10);
        assert!(has_changed);
        setting.shards.remove(pid(1), timer);
        assert!(matches!(setting.start(pid(1), 20), (_, false)));
        assert!(matches!(setting.start(pid(2), 30), (_, false)));
        assert!(matches!(setting.start(pid(2), 5), (_, true)));
        assert_eq!(setting.drain(10), [5]);
        assert_eq!(setting.shards.poll_timeout(), Some(setting.at(20)));
    }

    #[test]
    fn no_timer_skips_the_queue_until_an_earlier_one_of_its_owner_is_posted() {
        let setting = Setting::new(4);
        let can_skip = |seconds| {
            let timer = setting.shards.skip_queue(pid(1), || setting.at(seconds));
            timer.is_some()
        };
        setting.start(pid(1), 10);
        assert!(can_skip(9));
        assert!(!can_skip(10));
        assert!(setting.shards.poll_due(setting.at(10)).is_some());
        assert!(!can_skip(10));
        assert!(setting.shards.poll_due(setting.at(10)).is_none());
        assert!(can_skip(10));
    }

    #[test]
    fn one_shard_numbers_its_timers_in_turn_and_has_an_exact_timeout() {
        let setting = Setting::new(1);
        let (timer, _) = setting.start(pid(2), 10);
        setting.shards.remove(pid(2), timer);
        assert_eq!(setting.start(pid(1), 20), (TimerRef::from_bits(2), true));
        assert_eq!(setting.shards.poll_timeout(), Some(setting.at(20)));
    }
}
