//! Pure: `FailureLog`, the failures of a node within the last five minutes, by their category.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// How far the verdict on a release looks back.
pub(crate) const WINDOW: Duration = Duration::from_mins(5);

/// A failure counts against a canary after this time. If its cause also hits the ordinary nodes,
/// their reports have arrived by then.
const SETTLE_TIME: Duration = Duration::from_secs(8);

/// How long a category and its peak are remembered.
const MEMORY_TIME: Duration = Duration::from_hours(24);

const CATEGORIES_MAX: usize = 64;
const KEYS_MAX: usize = 1_024;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Kind {
    /// A process has ended with a panic or an error.
    End,
    /// A handler has run for 5 s, or for 5 s more.
    Hang,
    /// A message has failed without the end of a process, or a durable one must be tried again.
    Message,
    /// An attempt of a job has failed.
    Job,
    Undecodable,
    /// A server has refused calls, or they have expired in its mailbox. It counts once for each
    /// scan, so that one hot key does not outweigh all others.
    MissedCalls,
    /// A kind of a later release.
    #[serde(other)]
    Unknown,
}

/// Only failures with the same category are compared, so that one cause does not hide another one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Category {
    pub(crate) kind: Kind,
    /// The type of the server, the job function, or what could not be decoded.
    pub(crate) subject: String,
    /// The program of the canary that has sent what could not be decoded.
    pub(crate) canary: Option<String>,
}

/// The failures with one category, on one node or on several.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Tally {
    /// All failures of the window. They excuse those of a canary.
    pub(crate) all: Extent,
    /// Those that are old enough to count against a canary.
    pub(crate) settled: Extent,
    /// The highest numbers that any window has had.
    pub(crate) peak: Extent,
    /// For jobs, all attempts of the function. For missed calls, the number of calls.
    pub(crate) attempts: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Extent {
    pub(crate) count: u64,
    /// Those of the last minute.
    pub(crate) of_minute: u64,
    /// How many different entities have had them.
    pub(crate) keys: u64,
}

#[derive(Debug, Default)]
pub(crate) struct FailureLog {
    categories: BTreeMap<Category, Entry>,
    /// The uptime at the last call of [`advance`](Self::advance).
    now: Duration,
    /// Set on a canary while the store is in trouble, because handlers wait for it.
    pub(crate) ignores_delays: bool,
    /// Set on a drained node. It runs no jobs, and its last ones are what a canary is compared with.
    pub(crate) keeps_jobs: bool,
}

#[derive(Debug, Default)]
struct Entry {
    counts: VecDeque<Counts>,
    /// By the hash of each key.
    keys: BTreeMap<u64, FailureTimes>,
    peak: Extent,
    last_used: Duration,
}

#[derive(Debug)]
struct FailureTimes {
    first: Duration,
    last: Duration,
}

#[derive(Debug, Default)]
struct Counts {
    time: Duration,
    failures: u64,
    attempts: u64,
    /// Failures of keys beyond `KEYS_MAX`. Each counts as one more key.
    unlisted_keys: u64,
}

impl Category {
    pub(crate) fn new(kind: Kind, subject: &str) -> Self {
        Self {
            kind,
            subject: subject.to_owned(),
            canary: None,
        }
    }
}

impl Tally {
    pub(crate) const fn add(&mut self, other: Self) {
        self.all.add(other.all);
        self.settled.add(other.settled);
        self.peak.add(other.peak);
        self.attempts = self.attempts.saturating_add(other.attempts);
    }
}

impl Extent {
    const fn add(&mut self, other: Self) {
        self.count = self.count.saturating_add(other.count);
        self.of_minute = self.of_minute.saturating_add(other.of_minute);
        self.keys = self.keys.saturating_add(other.keys);
    }

    fn raise_to(&mut self, other: Self) {
        self.count = self.count.max(other.count);
        self.of_minute = self.of_minute.max(other.of_minute);
        self.keys = self.keys.max(other.keys);
    }
}

impl FailureLog {
    /// Adds one failure, of the entity with this key if there is one.
    pub(crate) fn add_one(&mut self, category: Category, key: Option<&[u8]>) {
        if category.kind == Kind::Hang && self.ignores_delays {
            return;
        }
        if let Some(key) = key {
            self.add_key(category.clone(), key);
        }
        self.add(category, 1, 0);
    }

    /// Adds the calls that one server has missed since the previous scan.
    pub(crate) fn add_missed_calls(&mut self, server: &str, key: Option<&[u8]>, calls: u64) {
        if self.ignores_delays {
            return;
        }
        let category = Category::new(Kind::MissedCalls, server);
        if let Some(key) = key {
            self.add_key(category.clone(), key);
        }
        self.add(category, 1, calls);
    }

    pub(crate) fn add(&mut self, category: Category, failures: u64, attempts: u64) {
        let time = self.now;
        let counts = self.entry(category).counts_at(time);
        counts.failures += failures;
        counts.attempts += attempts;
    }

    /// Notes an entity that has had one of the failures that were added without their keys.
    pub(crate) fn add_key(&mut self, category: Category, key: &[u8]) {
        let now = self.now;
        let entry = self.entry(category);
        let mut hasher = DefaultHasher::new();
        key.hash(&mut hasher);
        let key = hasher.finish();
        if let Some(times) = entry.keys.get_mut(&key) {
            times.last = now;
        } else if entry.keys.len() < KEYS_MAX {
            entry.keys.insert(
                key,
                FailureTimes {
                    first: now,
                    last: now,
                },
            );
        } else {
            entry.counts_at(now).unlisted_keys += 1;
        }
    }

    /// Moves the window to the uptime `now`, and returns the tallies of all known categories.
    pub(crate) fn advance(&mut self, now: Duration) -> Vec<(Category, Tally)> {
        self.now = now;
        self.categories
            .retain(|_, entry| now < entry.last_used + MEMORY_TIME);
        let mut tallies = Vec::new();
        for (category, entry) in &mut self.categories {
            if !(self.keeps_jobs && category.kind == Kind::Job) {
                entry.forget_old(now);
            }
            tallies.push((category.clone(), entry.tally(now)));
        }
        tallies
    }

    pub(crate) fn has(&self, category: &Category) -> bool {
        self.categories.contains_key(category)
    }

    fn entry(&mut self, category: Category) -> &mut Entry {
        if self.categories.len() >= CATEGORIES_MAX
            && !self.has(&category)
            && let Some((oldest, _)) = self
                .categories
                .iter()
                .min_by_key(|(_, entry)| entry.last_used)
        {
            self.categories.remove(&oldest.clone());
        }
        let entry = self.categories.entry(category).or_default();
        entry.last_used = self.now;
        entry
    }
}

impl Entry {
    fn counts_at(&mut self, time: Duration) -> &mut Counts {
        if self.counts.back().is_none_or(|last| last.time != time) {
            self.counts.push_back(Counts {
                time,
                ..Counts::default()
            });
        }
        self.counts.back_mut().expect("it is not empty")
    }

    fn forget_old(&mut self, now: Duration) {
        self.counts.retain(|counts| now < counts.time + WINDOW);
        self.keys.retain(|_, times| now < times.last + WINDOW);
    }

    fn tally(&mut self, now: Duration) -> Tally {
        let all = self.extent_until(now);
        self.peak.raise_to(all);
        let settled = match now.checked_sub(SETTLE_TIME) {
            Some(end) => self.extent_until(end),
            None => Extent::default(),
        };
        Tally {
            all,
            settled,
            peak: self.peak,
            attempts: self.counts.iter().map(|counts| counts.attempts).sum(),
        }
    }

    fn extent_until(&self, end: Duration) -> Extent {
        let mut extent = Extent::default();
        for counts in self.counts.iter().filter(|counts| counts.time <= end) {
            extent.count += counts.failures;
            extent.keys += counts.unlisted_keys;
            if end < counts.time + Duration::from_mins(1) {
                extent.of_minute += counts.failures;
            }
        }
        let keys = self.keys.values().filter(|times| times.first <= end);
        extent.keys += keys.count() as u64;
        extent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(log: &mut FailureLog, now: Duration) -> Vec<[u64; 4]> {
        let tallies = log.advance(now).into_iter();
        tallies
            .map(|(_, tally)| {
                [
                    tally.all.count,
                    tally.settled.count,
                    tally.all.keys,
                    tally.peak.count,
                ]
            })
            .collect()
    }

    #[test]
    fn failures_settle_then_leave_the_window_and_their_peak_stays_for_a_day() {
        let mut log = FailureLog::default();
        for key in [b"a", b"a", b"b"] {
            log.add_one(Category::new(Kind::End, "Cart"), Some(key));
        }
        assert_eq!(counts(&mut log, Duration::from_secs(1)), [[3, 0, 2, 3]]);
        assert_eq!(counts(&mut log, SETTLE_TIME), [[3, 3, 2, 3]]);
        assert_eq!(counts(&mut log, WINDOW), [[0, 0, 0, 3]]);
        assert_eq!(counts(&mut log, MEMORY_TIME), [[0; 4]; 0]);
    }

    #[test]
    fn categories_and_keys_are_limited() {
        let mut log = FailureLog::default();
        for number in 0..2_000_u32 {
            log.advance(Duration::from_millis(number.into()));
            log.add_one(Category::new(Kind::End, &number.to_string()), None);
            log.add_one(Category::new(Kind::Hang, ""), Some(&number.to_le_bytes()));
        }
        let all = counts(&mut log, Duration::from_secs(2));
        assert_eq!(all.len(), CATEGORIES_MAX);
        assert!(all.contains(&[2_000, 0, 2_000, 2_000]));
    }
}
