//! Pure: `AlarmPacer`, which decides when the entities with due alarms are started.
//!
//! Entities that have not finished their alarms take at most half of the host's limit, so that
//! calls find an idle entity that can make room. With the slow ones, they take at most nine tenths.
//! Messages and timers have a second pacer with the same rules, and the two share those nine
//! tenths.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use noex_core::id::EncodedKey;
use noex_core::sorted::{SortedMap, SortedSet};

/// How many entities load their states at a time. The load for a call waits behind no more.
const LOADING_MAX: usize = 128;

/// A load that takes longer no longer counts, so that a slot that waits for its claim does not hold
/// back the alarms of other slots.
const LOAD_TIME: Duration = Duration::from_secs(1);

/// An entity that takes longer is *slow*. It may hang, so it leaves its part of the share to others.
const WORK_TIME: Duration = Duration::from_secs(10);

/// Alarms are stalled if none of those that wait has started for this long.
const STALL_TIME: Duration = Duration::from_secs(30);

/// How many idle entities are stopped at least, when there is no room. Calls take some of it.
const REFUSALS_MIN: usize = 16;

/// The limits of the pause while alarms have to wait. It grows while none of them can start.
const PAUSE_MIN: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// The limits of the delay before an alarm that has failed more than once is tried again.
const BACKOFF_MIN: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_mins(5);

/// How many recent alarms are kept. Older ones wait until the scan finds them.
const RECENT_MAX: usize = 1_000;

/// The outcome of an attempt to start an entity. `P` is its process.
pub(super) enum Attempt<P> {
    Started(P),
    /// The node is at its limit, and stops an idle entity if it has one.
    NoRoom,
    /// The entity is running, or belongs to another node.
    NotNeeded,
}

/// How far a started entity has come with its alarm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    Loading,
    /// The entity waits for the time of the alarm, or handles it.
    Loaded,
    Done,
    Failed,
}

pub(super) struct AlarmPacer<P> {
    /// How many entities may be started and not done, without the slow ones.
    share: usize,
    /// The same, with the slow ones and the `others`. The rest of the limit is left to calls.
    total_max: usize,
    /// How many it may have in spite of the `others`: a twentieth of the limit, but not the last
    /// place. With a limit of 1 or 2 it is one, or healthy work of one pacer would block the other.
    reserve: usize,
    /// How many entities the other pacer of the host has started, and are not done.
    pub(super) others: usize,
    /// The alarms whose entities are not started yet.
    waiting: VecDeque<Alarm>,
    /// The alarms that have fallen due during a long scan. They get every other start, the latest
    /// one first.
    recent: SortedSet<Alarm>,
    turn: Queue,
    loading: SortedMap<EncodedKey, Started<P>>,
    loaded: SortedMap<EncodedKey, Started<P>>,
    /// How many of `loaded` were slow at the last look.
    slow: usize,
    failed: SortedMap<EncodedKey, Failure>,
    pause: Duration,
    /// Since when alarms wait without any start.
    blocked_since: Option<Instant>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Alarm {
    due: u64,
    key: EncodedKey,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Queue {
    Waiting,
    Recent,
}

struct Started<P> {
    process: P,
    due: u64,
    at: Instant,
}

struct Failure {
    due: u64,
    backoff: Duration,
    retry_at: Instant,
}

impl<P> AlarmPacer<P> {
    /// Creates the pacer of a host that runs at most `limit` entities.
    pub(super) fn new(limit: usize) -> Self {
        let mut pacer = Self {
            share: 0,
            total_max: 0,
            reserve: 0,
            others: 0,
            waiting: VecDeque::new(),
            recent: SortedSet::new(),
            turn: Queue::Recent,
            loading: SortedMap::new(),
            loaded: SortedMap::new(),
            slow: 0,
            failed: SortedMap::new(),
            pause: PAUSE_MIN,
            blocked_since: None,
        };
        pacer.set_limit(limit);
        pacer
    }

    /// Changes the limit, because the memory of the node has room for more or fewer entities.
    pub(super) fn set_limit(&mut self, limit: usize) {
        self.share = (limit / 2).max(1);
        self.total_max = (limit - limit.div_ceil(10)).max(1);
        self.reserve = (limit / 2)
            .div_ceil(10)
            .max(1)
            .min(limit.max(3) - 1 - self.total_max);
    }

    /// Records the progress of all started entities, and forgets failures that were not repeated.
    pub(super) fn begin_scan(&mut self, look: impl Fn(&P, u64) -> Progress, now: Instant) {
        self.look_at_loading(&look, now);
        self.look_at_loaded(&look, now);
        self.failed
            .retain(|_, failure| now < failure.retry_at + BACKOFF_MAX);
    }

    /// Adds an alarm that the scan has found.
    pub(super) fn add(&mut self, key: EncodedKey, due: u64, now: Instant) {
        if self.loading.contains_key(&key) || self.loaded.contains_key(&key) {
            return;
        }
        if let Some(failure) = self.failed.get(&key)
            && failure.due == due
            && now < failure.retry_at
        {
            return;
        }
        self.waiting.push_back(Alarm { due, key });
    }

    /// Adds an alarm that has just fallen due, and need not wait for the backlog of the scan.
    pub(super) fn add_recent(&mut self, key: EncodedKey, due: u64) {
        self.recent.insert(Alarm { due, key });
        if self.recent.len() > RECENT_MAX {
            self.recent.pop_first();
        }
    }

    /// Starts as many entities as there is room for. If alarms are left, returns how long to wait
    /// before the next call.
    pub(super) fn advance(
        &mut self,
        mut start: impl FnMut(&EncodedKey) -> Attempt<P>,
        look: impl Fn(&P, u64) -> Progress,
        now: Instant,
    ) -> Option<Duration> {
        self.look_at_loading(&look, now);
        if self.room() < LOADING_MAX - self.loading.len() {
            self.look_at_loaded(&look, now);
        }

        let mut started = 0;
        let mut refused = Vec::new();
        // Each refusal stops an idle entity, so their number follows that of the starts.
        while refused.len() < self.room()
            && refused.len() < REFUSALS_MIN + 2 * started
            && let Some((queue, Alarm { due, key })) = self.take_next()
        {
            match start(&key) {
                Attempt::Started(process) => {
                    self.turn = match queue {
                        Queue::Waiting => Queue::Recent,
                        Queue::Recent => Queue::Waiting,
                    };
                    self.loaded.remove(&key);
                    self.loading.insert(
                        key,
                        Started {
                            process,
                            due,
                            at: now,
                        },
                    );
                    started += 1;
                }
                Attempt::NoRoom => refused.push((queue, Alarm { due, key })),
                Attempt::NotNeeded => {}
            }
        }
        for (queue, alarm) in refused.into_iter().rev() {
            match queue {
                Queue::Waiting => self.waiting.push_front(alarm),
                Queue::Recent => self.add_recent(alarm.key, alarm.due),
            }
        }
        debug_assert!(
            started == 0 || self.unfinished() <= self.total_max,
            "entities with unfinished alarms leave a part of the limit to calls"
        );

        if started > 0 || self.waiting.is_empty() {
            self.blocked_since = None;
        } else {
            self.blocked_since.get_or_insert(now);
        }
        self.pause = if started == 0 {
            PAUSE_MAX.min(self.pause * 3 / 2)
        } else {
            PAUSE_MIN
        };
        if self.waiting.is_empty() {
            None
        } else {
            Some(self.pause)
        }
    }

    /// Returns `true` if alarms wait, and there has been no room for any of them for a long time.
    pub(super) fn is_stalled(&self, now: Instant) -> bool {
        self.blocked_since
            .is_some_and(|since| now >= since + STALL_TIME)
    }

    pub(super) fn unfinished(&self) -> usize {
        self.loading.len() + self.loaded.len()
    }

    fn take_next(&mut self) -> Option<(Queue, Alarm)> {
        if (self.turn == Queue::Recent || self.waiting.is_empty())
            && let Some(alarm) = self.recent.pop_last()
        {
            return Some((Queue::Recent, alarm));
        }
        Some((Queue::Waiting, self.waiting.pop_front()?))
    }

    /// Returns how many more entities may start now.
    fn room(&self) -> usize {
        let left = self.total_max.saturating_sub(self.others);
        let allowed = left.max(self.reserve).min(self.share + self.slow);
        let unused = allowed.saturating_sub(self.unfinished());
        unused.min(LOADING_MAX - self.loading.len())
    }

    fn look_at_loading(&mut self, look: &impl Fn(&P, u64) -> Progress, now: Instant) {
        let has_ended = |_: &EncodedKey, started: &mut Started<P>| {
            now >= started.at + LOAD_TIME
                || look(&started.process, started.due) != Progress::Loading
        };
        self.loaded.extend(self.loading.extract_if(.., has_ended));
    }

    fn look_at_loaded(&mut self, look: &impl Fn(&P, u64) -> Progress, now: Instant) {
        self.loaded
            .retain(|key, started| match look(&started.process, started.due) {
                Progress::Loading | Progress::Loaded => true,
                Progress::Done => {
                    self.failed.remove(key);
                    false
                }
                Progress::Failed => {
                    let failure = Failure::after(self.failed.get(key), started.due, now);
                    self.failed.insert(key.clone(), failure);
                    false
                }
            });

        let is_slow = |started: &&Started<P>| now >= started.at + WORK_TIME;
        self.slow = self.loaded.values().filter(is_slow).count();
    }
}

impl Failure {
    /// Returns the failure of the alarm for `due`. `last` is the previous one of the same key.
    fn after(last: Option<&Self>, due: u64, now: Instant) -> Self {
        let backoff = match last {
            Some(last) if last.due == due => (2 * last.backoff).clamp(BACKOFF_MIN, BACKOFF_MAX),
            Some(_) | None => Duration::ZERO,
        };
        Self {
            due,
            backoff,
            retry_at: now + backoff,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::now;

    fn pacer(limit: usize, alarms: u16) -> AlarmPacer<()> {
        let mut pacer = AlarmPacer::new(limit);
        for key in 0..alarms {
            pacer.add(key.to_be_bytes()[..].into(), 0, now());
        }
        pacer
    }

    /// Returns the number of starts, if all started entities have made this `progress`.
    fn starts(pacer: &mut AlarmPacer<()>, progress: Progress, now: Instant) -> usize {
        let mut count = 0;
        let start = |_: &EncodedKey| {
            count += 1;
            Attempt::Started(())
        };
        pacer.advance(start, |(), _| progress, now);
        count
    }

    #[test]
    fn loads_are_limited_and_unfinished_alarms_take_half_of_the_limit() {
        use Progress::{Done, Loaded, Loading};
        let mut pacer = pacer(500, 1_000);
        let now = now();
        let steps = [Loading, Loading, Loaded, Loaded, Done];
        let counts = steps.map(|progress| starts(&mut pacer, progress, now));
        assert_eq!(counts, [128, 0, 122, 0, 128]);
    }

    #[test]
    fn the_reserve_of_a_pacer_leaves_a_place_for_calls() {
        for limit in 1..=100 {
            let mut pacer = pacer(limit, 100);
            pacer.others = pacer.total_max;
            let count = starts(&mut pacer, Progress::Loaded, now());
            assert!(pacer.others + count < limit.max(3), "{limit}");
            assert_eq!(count == 0, (3..=10).contains(&limit), "{limit}");
        }
    }

    #[test]
    fn loads_that_hang_do_not_stop_other_alarms() {
        let mut pacer = pacer(usize::MAX, 1_000);
        let now = now();
        let counts = [now, now + LOAD_TIME].map(|at| starts(&mut pacer, Progress::Loading, at));
        assert_eq!(counts, [128, 128]);
    }

    #[test]
    fn at_the_limit_refusals_follow_the_starts_and_no_alarm_is_skipped() {
        let mut pacer = pacer(500, 200);
        let mut room = 0;
        let mut keys = Vec::new();
        for expected in [16, 48, 80] {
            let mut refused = 0;
            let start = |key: &EncodedKey| {
                if keys.len() == room {
                    refused += 1;
                    return Attempt::NoRoom;
                }
                keys.push(key.0[1]);
                Attempt::Started(())
            };
            pacer.advance(start, |(), _| Progress::Done, now());
            assert_eq!(refused, expected);
            room += refused;
        }
        assert_eq!(keys, Vec::from_iter(0..64));
    }

    #[test]
    fn the_delay_after_a_failure_doubles_until_the_alarm_is_another_one() {
        let mut pacer = pacer(10, 0);
        let began = now();
        let mut is_started = |second, due| {
            let now = began + Duration::from_secs(second);
            pacer.begin_scan(|(), _| Progress::Failed, now);
            pacer.add(EncodedKey::default(), due, now);
            starts(&mut pacer, Progress::Failed, now) == 1
        };
        let seconds = Vec::from_iter((0..25).filter(|second| is_started(*second, 0)));
        assert_eq!(seconds, [0, 1, 3, 6, 11, 20]);
        assert!(is_started(25, 1));
    }
}
