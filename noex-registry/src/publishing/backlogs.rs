//! `Backlogs`: decides which unread values are dropped when a node has too many.
//!
//! A *sweep* only visits the topics that have changed since the last sweep, and those that it
//! spares or trims. So its cost follows the number of published values, and not that of topics.

use std::mem;
use std::sync::Arc;

use noex_core::sorted::{SortedMap, SortedSet};
use parking_lot::Mutex;

use super::topic::Topic;

/// The unread values of each topic. Topics are known by their IDs.
///
/// The locks are taken in this order: `known`, that of a topic, and `changed`.
#[derive(Default)]
pub(super) struct Backlogs {
    known: Mutex<Known>,
    /// The topics for which `known` is out of date.
    changed: Mutex<SortedMap<u64, Arc<Topic>>>,
}

/// The unread values of one topic.
#[derive(Clone, Copy)]
pub(super) struct Backlog {
    pub(super) size: usize,
    /// The reading of [`Usage::appended`](super::topic::Usage::appended) at its oldest value.
    pub(super) oldest: u64,
}

#[derive(Default)]
struct Known {
    /// Each of these is either in `by_age` or in `spared`.
    topics: SortedMap<u64, (Arc<Topic>, Backlog)>,
    by_age: SortedSet<(u64, u64)>,
    /// The small topics that may keep their old values, by size.
    spared: SortedSet<(usize, u64)>,
    spared_size: usize,
}

/// The result of [`Backlogs::sweep`].
pub(super) struct Sweep {
    /// The topics that must drop their old values. That runs destructors of the user, so it happens
    /// without a lock.
    pub(super) too_slow: Vec<Arc<Topic>>,
    /// The size of the topics that keep their old values.
    pub(super) spared: usize,
}

impl Backlogs {
    pub(super) fn set_changed(&self, topic: &Arc<Topic>) {
        self.changed.lock().insert(topic.id, Arc::clone(topic));
    }

    /// Call this when a topic has lost its last listener. It can have gained another one since.
    pub(super) fn forget_if_empty(&self, topic: &Arc<Topic>) {
        let mut known = self.known.lock();
        self.changed.lock().remove(&topic.id);
        known.measure(topic);
    }

    /// Finds the topics with values up to `old`, a reading of `Usage::appended`. Small ones are
    /// spared, the smallest first, up to half of the `limit` on unread values.
    pub(super) fn sweep(&self, old: u64, limit: usize) -> Sweep {
        let mut known = self.known.lock();
        let changed = mem::take(&mut *self.changed.lock());
        for topic in changed.values() {
            known.measure(topic);
        }

        let mut too_slow = Vec::new();
        while let Some((oldest, id)) = known.by_age.first().copied()
            && oldest <= old
        {
            let size = known.topics[&id].1.size;
            if size < limit / 100 {
                known.by_age.pop_first();
                known.spared.insert((size, id));
                known.spared_size += size;
            } else {
                too_slow.extend(known.remove(id));
            }
        }
        while known.spared_size > limit / 2
            && let Some((_, largest)) = known.spared.last().copied()
        {
            too_slow.extend(known.remove(largest));
        }

        let spared = known.spared_size;
        Sweep { too_slow, spared }
    }
}

impl Known {
    fn measure(&mut self, topic: &Arc<Topic>) {
        self.remove(topic.id);
        if let Some(backlog) = topic.take_change() {
            self.by_age.insert((backlog.oldest, topic.id));
            self.topics.insert(topic.id, (Arc::clone(topic), backlog));
        }
    }

    fn remove(&mut self, id: u64) -> Option<Arc<Topic>> {
        let (topic, backlog) = self.topics.remove(&id)?;
        if self.spared.remove(&(backlog.size, id)) {
            self.spared_size -= backlog.size;
        } else {
            self.by_age.remove(&(backlog.oldest, id));
        }
        Some(topic)
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Poll, Waker};

    use bytes::Bytes;
    use noex_core::cores::Sharding;

    use super::*;
    use crate::publishing::shared_value::SharedValue;
    use crate::publishing::topic::{Cursor, LOCKS, Usage};

    /// Room for 1,000 values.
    const LIMIT: usize = 256_000;

    /// A topic with a listener that only reads when the test says so.
    struct Stalled(Arc<Topic>, Cursor);

    impl Stalled {
        fn all(count: u64) -> Vec<Self> {
            let topics = (0..count).map(|id| Topic::new(id, "news"));
            Vec::from_iter(topics.map(|topic| Self(Arc::clone(&topic), topic.add_listener())))
        }

        fn publish(&self, count: usize, usage: &Usage) {
            for _ in 0..count {
                self.0.append([SharedValue::encoded(Bytes::new())], usage);
                usage.drop_old_values(LIMIT);
            }
        }

        /// Returns `false` if there was a gap.
        fn read_all(&mut self, usage: &Usage) -> bool {
            let mut is_whole = true;
            while let Poll::Ready(Some(value)) = self.0.poll_next(&mut self.1, Waker::noop(), usage)
            {
                is_whole &= !value.is_gap();
            }
            is_whole
        }
    }

    #[test]
    fn a_value_costs_the_same_with_any_number_of_idle_or_stalled_topics() {
        for (all, stalled) in [(100, 100), (1_000, 1_000), (10_000, 10_000), (10_000, 1)] {
            let usage = Usage::new(Sharding::Off);
            let topics = Stalled::all(all);
            LOCKS.set(0);
            for topic in topics[..stalled].iter().cycle().take(10_000) {
                topic.publish(1, &usage);
                assert!(usage.unread.sum() < LIMIT as u64 * 7 / 4);
            }
            // A topic is locked to append a value, to measure it twice, and to drop it.
            assert!(LOCKS.get() <= 4 * 10_000, "{} with {all}", LOCKS.get());
        }
    }

    #[test]
    fn the_smallest_topics_are_spared_and_a_topic_that_was_read_frees_its_share() {
        let usage = Usage::new(Sharding::Off);
        let mut topics = Stalled::all(202);
        let [busy, tiny, rest @ ..] = &mut topics[..] else {
            unreachable!()
        };

        // Only 100 of these fit into half of the limit.
        for topic in &*rest {
            topic.publish(5, &usage);
        }
        tiny.publish(1, &usage);
        busy.publish(3_000, &usage);
        assert!(tiny.read_all(&usage));
        let whole = rest.iter_mut().map(|topic| topic.read_all(&usage));
        let whole = whole.filter(|is_whole| *is_whole).count();
        // What is left of a trimmed topic is smaller, and takes some of the room.
        assert!((90..100).contains(&whole), "{whole}");

        tiny.publish(9, &usage);
        busy.publish(3_000, &usage);
        assert!(tiny.read_all(&usage));

        // It grows while it is spared, until it is too large.
        for _ in 0..2 {
            tiny.publish(9, &usage);
            busy.publish(3_000, &usage);
        }
        assert!(!tiny.read_all(&usage));
    }

    #[test]
    fn a_topic_that_gains_a_listener_while_it_is_forgotten_is_still_swept() {
        let usage = Usage::new(Sharding::Off);
        let mut topics = Stalled::all(1);
        topics[0].publish(1, &usage);
        usage.backlogs.forget_if_empty(&topics[0].0);
        topics[0].publish(3_000, &usage);
        assert!(usage.unread.sum() < LIMIT as u64 * 5 / 4);
        assert!(!topics[0].read_all(&usage));
    }

    #[test]
    fn a_topic_without_listeners_is_forgotten() {
        let usage = Usage::new(Sharding::Off);
        let topics = Stalled::all(2);
        topics[0].publish(1, &usage);
        topics[1].publish(3_000, &usage);
        for mut stalled in topics {
            stalled.0.remove_listener(&mut stalled.1, &usage);
            stalled.publish(1, &usage);
            assert_eq!(Arc::strong_count(&stalled.0), 1);
        }
    }
}
