//! Pure: `WriteQueue`, the commits that wait for the next transaction.
//!
//! A commit can't be dropped, but commits of different keys have no order. Once a call has expired
//! while it waited for a commit, the queue is *behind* until it runs empty. It then *puts off* each
//! commit that only calls wait for, if these can't be answered in time. Otherwise each commit would
//! be stored just after its caller has left.
//!
//! Commits that are put off fill each batch, and get at least a sixteenth of the commits. A new
//! call, other work or the end of the server gives such a commit a place in the order again. If a
//! call's commit is put off, its handler has run, but the call fails with `Timeout`.
//!
//! Serving the newest first would need no estimate. But callers in a loop never let the queue run
//! empty, so after one stall, some of them would fail forever. Here, that only happens if they wait
//! for about nine tenths of their timeout.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use noex_core::sorted::SortedSet;

use super::claim::is_probe;
use super::late_keys::LateKeys;
use super::spread::{Portion, Route, Spread};
use crate::backend::auxiliary::is_large;
use crate::backend::{Commit, Key, Row, Version};

/// The limits of a batch: it is full when it reaches one of them.
const BATCH_ROWS: usize = 1_024;
const BATCH_AUXILIARY_ROWS: usize = 8_192;
const BATCH_BYTES: usize = 3 << 20;

/// The [work](BatchSize::work) of a batch that reaches all three limits.
pub(super) const BATCH_WORK: usize = 2 * BATCH_ROWS + BATCH_AUXILIARY_ROWS;

/// A queue with more batches than this can't be written within the usual time-out of a call.
const LONG_BATCHES: usize = 12;

/// The smallest batch that is sent while another one is being written.
const SECOND_ROWS_MIN: usize = 16;

/// A second batch is only sent while batches take less than this. It waits for the first, and a
/// slow store could not write both within the time-out of one request.
pub(super) const FAST_TIME: Duration = Duration::from_millis(100);

/// Queued commits, at most one for each key. Each has a writer `W`, which waits for the outcome of
/// the write.
///
/// Up to two batches are open on the main connection, so that the store need not wait between them,
/// and one on each extra connection. No key is in two of them: a commit only gets its place in the
/// order when no open batch has its key, and no commit of its key is [set aside](super::set_aside).
///
/// Commits are taken in their order. Once a caller has waited for one in vain, the queue is *behind*
/// until it runs empty. It then [puts off](Self::put_off) the commits that no caller can get in time.
///
/// After a batch with a [large](is_large) commit, the next one has only the small commits. So these
/// wait for one such batch, however many large commits are queued.
#[derive(Debug)]
pub(crate) struct WriteQueue<W> {
    rows: BTreeMap<Key, (Commit, W)>,
    /// Commits that were taken, and are [given back](Self::give_back). The store may have them, so no
    /// later commit is merged into them.
    repeats: BTreeMap<Key, (Commit, W)>,
    /// The keys that the next batch can have are in one of these two.
    order: VecDeque<Key>,
    late: LateKeys,
    is_behind: bool,
    open: Vec<OpenBatch>,
    pub(super) spread: Spread,
    /// The keys of commits that have left their batch without an outcome.
    aside: SortedSet<Key>,
    is_fast: bool,
    /// Whether the last batch had a large commit.
    has_taken_large: bool,
}

/// The size of some commits.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct BatchSize {
    rows: usize,
    auxiliary_rows: usize,
    bytes: usize,
}

/// A batch that was taken, and has no outcome yet.
#[derive(Debug)]
struct OpenBatch {
    route: Route,
    /// Sorted.
    keys: Vec<Key>,
    /// Those of the keys that have another commit.
    waiting: Vec<Key>,
    /// The same, if that commit has waited in the order together with a repeat. It is the next one.
    next: Vec<Key>,
    since: Instant,
}

impl BatchSize {
    pub(super) fn add(&mut self, commit: &Commit) {
        self.rows += 1;
        if let Some(auxiliary) = &commit.auxiliary {
            let load = auxiliary.load();
            self.auxiliary_rows += load.rows;
            self.bytes += load.bytes;
        }
        self.bytes += commit.row.data.as_ref().map_or(0, Bytes::len);
    }

    /// Adds `commit`, unless other commits are there and the work would exceed `work_max`.
    pub(super) fn try_add(&mut self, commit: &Commit, work_max: usize) -> bool {
        let mut larger = *self;
        larger.add(commit);
        let fits = self.rows == 0 || work_max == BATCH_WORK || larger.work() <= work_max;
        if fits {
            *self = larger;
        }
        fits
    }

    /// Returns the number of rows, in which large values count as several.
    pub(super) const fn work(&self) -> usize {
        self.rows + self.auxiliary_rows + self.bytes / (BATCH_BYTES / BATCH_ROWS)
    }

    pub(super) const fn has_room(&self) -> bool {
        self.rows < BATCH_ROWS
            && self.auxiliary_rows < BATCH_AUXILIARY_ROWS
            && self.bytes < BATCH_BYTES
    }
}

impl<W> Default for WriteQueue<W> {
    fn default() -> Self {
        Self {
            rows: BTreeMap::new(),
            repeats: BTreeMap::new(),
            order: VecDeque::new(),
            late: LateKeys::default(),
            is_behind: false,
            open: Vec::new(),
            spread: Spread::default(),
            aside: SortedSet::new(),
            is_fast: false,
            has_taken_large: false,
        }
    }
}

impl<W> WriteQueue<W> {
    /// Queues a commit, and returns its version. If one with the same key is already queued, it
    /// takes the new state and the auxiliary rows, but keeps its position, version and writer.
    pub(crate) fn push(&mut self, commit: Commit, writer: W) -> Version {
        match self.rows.entry(commit.row.key.clone()) {
            Entry::Vacant(entry) => {
                let key = commit.row.key.clone();
                let version = commit.row.version;
                let has_key = |batch: &&mut OpenBatch| batch.keys.binary_search(&key).is_ok();
                match self.open.iter_mut().find(has_key) {
                    Some(batch) => batch.waiting.push(key),
                    None if self.aside.contains(&key) || self.repeats.contains_key(&key) => {}
                    None => self.order.push_back(key),
                }
                entry.insert((commit, writer));
                version
            }
            Entry::Occupied(mut entry) => {
                let (queued, _) = entry.get_mut();
                let Commit { row, auxiliary } = commit;
                // The new state replaces the queued one, but the messages of both must be stored.
                if let Some(later) = auxiliary {
                    let all = Arc::make_mut(queued.auxiliary.get_or_insert_default());
                    all.append(&later);
                    if row.data.is_none() {
                        all.delete_state();
                    }
                }

                let version = queued.row.version;
                queued.row = Row { version, ..row };
                version
            }
        }
    }

    /// Returns `true` if the main connection should take a batch. A second one must be as large as
    /// the first, because batches would otherwise get smaller and smaller.
    pub(crate) fn is_due(&self) -> bool {
        if self.is_blocked(Route::Main) {
            return false;
        }
        let mut open = self.open_on(Route::Main);
        let Some(first) = open.next() else {
            return !self.order.is_empty() || !self.late.is_empty();
        };
        let is_enough = self.order.len() >= SECOND_ROWS_MIN.max(first.keys.len());
        self.is_fast && is_enough && open.next().is_none()
    }

    /// Returns `true` if an extra connection should take a batch.
    pub(crate) fn is_extra_due(&self) -> bool {
        self.spread.wants_extra(self.ready_count()) && !self.is_blocked(Route::Extra)
    }

    /// See [`Spread::portion`].
    pub(crate) fn portion(&self, route: Route, available: usize) -> Portion {
        self.spread.portion(route, self.ready_count(), available)
    }

    /// Records that a call has run out of time while it waited for a commit.
    pub(crate) const fn handle_late_caller(&mut self) {
        self.is_behind = true;
    }

    /// If the queue is behind, lets the commits that are too late wait for the others. `is_too_late`
    /// also gets the number of batches to allow for.
    pub(crate) fn put_off(&mut self, work_max: usize, is_too_late: impl Fn(&W, u32) -> bool) {
        // A long queue has enough commits with more time, which also covers a batch that is late.
        let is_long = self.order.len() > LONG_BATCHES * work_max;
        let mut kept = Vec::new();
        while self.is_behind
            && kept.len() < BATCH_ROWS
            && let Some(key) = self.order.pop_front()
        {
            let (_, writer) = self.next_of(&key);
            let has_two = self.repeats.contains_key(&key) && self.rows.contains_key(&key);
            if is_too_late(writer, if has_two || is_long { 2 } else { 1 }) {
                self.late.insert(key);
            } else {
                kept.push(key);
            }
        }
        for key in kept.into_iter().rev() {
            self.order.push_front(key);
        }
    }

    /// Gives the commit of `key` a place in the order again, if it was put off.
    pub(crate) fn hurry(&mut self, key: &Key) {
        if self.late.remove(key) {
            self.order.push_back(key.clone());
        }
    }

    /// Takes the next commits, which are open until they are [closed](Self::close). They are sorted
    /// by key, so that transactions can't deadlock. Only a single one can exceed `work_max`.
    pub(crate) fn take_batch(
        &mut self,
        portion: Portion,
        work_max: usize,
        now: Instant,
    ) -> Vec<(Commit, W)> {
        let Portion {
            route,
            mut items_max,
        } = portion;
        debug_assert!(
            route == Route::Extra || self.open_on(Route::Main).count() < 2,
            "at most two batches are open on the main connection"
        );

        let passed = if mem::take(&mut self.has_taken_large) {
            self.take_large_keys()
        } else {
            Vec::new()
        };

        let mut batch = Vec::new();
        let mut followed = Vec::new();
        let mut size = BatchSize::default();
        while size.has_room() && batch.len() < items_max {
            let is_blocked = self.is_blocked(route);
            let late = self.late.take_turn(self.order.is_empty() || is_blocked);
            let is_late = late.is_some();
            if is_blocked && !is_late {
                break;
            }
            let Some(key) = late.or_else(|| self.order.pop_front()) else {
                break;
            };
            debug_assert!(!self.is_open(&key), "no key is in two open batches");
            debug_assert!(
                !self.aside.contains(&key),
                "later commits wait for one that is set aside"
            );
            let repeat = self.repeats.remove(&key);
            let is_repeat = repeat.is_some();
            let next = repeat.or_else(|| self.rows.remove(&key));
            let next = next.expect("each queued key has a commit");
            let bytes_before = size.bytes;
            if !size.try_add(&next.0, work_max) {
                if is_late {
                    self.late.keep_turn(key.clone());
                } else {
                    self.order.push_front(key.clone());
                }
                if is_repeat {
                    self.repeats.insert(key, next);
                } else {
                    self.rows.insert(key, next);
                }
                break;
            }
            // Older commits follow a probe in the order if they have waited for an open batch.
            if is_probe(&key) {
                items_max = usize::MAX;
            }
            if is_repeat && self.rows.contains_key(&key) {
                followed.push(key);
            }
            // A late commit can be large too, and must not cost the passed ones their next turn.
            self.has_taken_large |= passed.is_empty() && is_large(size.bytes - bytes_before);
            batch.push(next);
        }
        for key in passed.into_iter().rev() {
            self.order.push_front(key);
        }
        self.is_behind &= !self.order.is_empty() || !self.late.is_empty();

        batch.sort_unstable_by(|(one, _), (other, _)| one.row.key.cmp(&other.row.key));
        self.spread.handle_opened(route, batch.len());
        self.open.push(OpenBatch {
            route,
            keys: batch
                .iter()
                .map(|(commit, _)| commit.row.key.clone())
                .collect(),
            waiting: Vec::new(),
            next: followed,
            since: now,
        });
        batch
    }

    /// Records that the batch that begins with the key `first` has an outcome.
    pub(crate) fn close(&mut self, first: &Key, now: Instant) {
        // The other batches count too. If one keeps failing, successes must not hide the stall.
        self.is_fast = self.open.iter().all(|batch| now < batch.since + FAST_TIME);
        for batch in self
            .open
            .extract_if(.., |batch| batch.keys.first() == Some(first))
        {
            self.spread.handle_closed(batch.route, batch.keys.len());
            let is_free = |key: &Key| !self.aside.contains(key) && !self.repeats.contains_key(key);
            for key in batch.next.into_iter().rev().filter(is_free) {
                self.order.push_front(key);
            }
            self.order.extend(batch.waiting.into_iter().filter(is_free));
        }
    }

    /// Takes commits back that have no outcome, from a batch that is about to be closed, or from
    /// those that are set aside. They are the next to be taken.
    pub(crate) fn give_back(&mut self, commits: Vec<(Commit, W)>) {
        for (commit, writer) in commits.into_iter().rev() {
            let key = commit.row.key.clone();
            self.aside.remove(&key);
            self.order.push_front(key.clone());
            self.repeats.insert(key, (commit, writer));
        }
    }

    /// Keeps later commits of `key` out of all batches, also after its batch is closed.
    pub(crate) fn set_aside(&mut self, key: Key) {
        debug_assert!(
            self.is_open(&key),
            "a commit is set aside before its batch is closed"
        );
        self.aside.insert(key);
    }

    /// Records that the commit of `key` that was set aside has an outcome. Its batch is closed.
    pub(crate) fn resume(&mut self, key: Key) {
        debug_assert!(
            !self.is_open(&key),
            "no open batch has a key that is resumed"
        );
        if self.aside.remove(&key) && self.rows.contains_key(&key) {
            self.order.push_back(key);
        }
    }

    pub(crate) const fn keys_aside(&self) -> &SortedSet<Key> {
        &self.aside
    }

    pub(crate) const fn is_behind(&self) -> bool {
        self.is_behind
    }

    /// Returns the number of commits that wait for a batch.
    pub(crate) fn queued_count(&self) -> usize {
        self.rows.len()
    }

    /// Returns the writer of the commit that is first in the order.
    pub(crate) fn first_writer(&self) -> Option<&W> {
        let (_, writer) = self.next_of(self.order.front()?);
        Some(writer)
    }

    /// Takes the keys of large commits out of the order, as far as the next batch can reach. Takes
    /// none if no small commit would pass them.
    fn take_large_keys(&mut self) -> Vec<Key> {
        let mut small = Vec::new();
        let mut large = Vec::new();
        while small.len() < BATCH_ROWS
            && let Some(key) = self.order.pop_front()
        {
            let (commit, _) = self.next_of(&key);
            let mut size = BatchSize::default();
            size.add(commit);
            // A probe shows that the commits before it are stored.
            if is_large(size.bytes) || is_probe(&key) && !large.is_empty() {
                large.push(key);
            } else {
                small.push(key);
            }
        }

        if small.is_empty() {
            self.order.extend(large);
            return Vec::new();
        }
        for key in small.into_iter().rev() {
            self.order.push_front(key);
        }
        large
    }

    /// Returns `true` if the next commit is a probe that could overtake earlier commits on `route`.
    fn is_blocked(&self, route: Route) -> bool {
        let is_parallel = route == Route::Extra || self.open_on(Route::Extra).next().is_some();
        is_parallel && self.order.front().is_some_and(is_probe)
    }

    fn open_on(&self, route: Route) -> impl Iterator<Item = &OpenBatch> {
        self.open.iter().filter(move |batch| batch.route == route)
    }

    /// Returns the number of commits that the next batch could have.
    fn ready_count(&self) -> usize {
        self.order.len() + self.late.count()
    }

    fn next_of(&self, key: &Key) -> &(Commit, W) {
        let next = self.repeats.get(key).or_else(|| self.rows.get(key));
        next.expect("each queued key has a commit")
    }

    fn is_open(&self, key: &Key) -> bool {
        self.open
            .iter()
            .any(|batch| batch.keys.binary_search(key).is_ok())
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::super::claim::{PROBE, reserved_key};
    use super::*;
    use crate::backend::auxiliary::{
        AuxiliaryRows, Message, MessageId, MessageNumber, NextAttempt,
    };
    use crate::backend::{LeaseId, StoredTime};

    const ALL: Portion = Portion {
        route: Route::Main,
        items_max: usize::MAX,
    };

    fn now() -> Instant {
        tokio::time::Instant::now().into_std()
    }

    fn key(key: u8) -> Key {
        Key {
            kind: "k".into(),
            key: [key][..].into(),
        }
    }

    fn row(number: u8, version: u64, size: usize) -> Commit {
        Row {
            key: key(number),
            version: Version::new(version),
            format: 0,
            due: None,
            data: Some(vec![0; size].into()),
        }
        .into()
    }

    #[test]
    fn a_newer_state_replaces_one_that_is_still_queued() {
        let mut queue = WriteQueue::default();
        assert_eq!(queue.push(row(1, 5, 1), ()), Version::new(5));
        assert_eq!(queue.push(row(1, 6, 2), ()), Version::new(5));
        assert_eq!(
            queue.take_batch(ALL, BATCH_WORK, now()),
            [(row(1, 5, 2), ())]
        );
        assert_eq!(queue.push(row(1, 6, 3), ()), Version::new(6));
    }

    fn push_all(queue: &mut WriteQueue<u8>, keys: Range<u8>) {
        for key in keys {
            queue.push(row(key, 1, 1), key);
        }
    }

    fn take_keys(queue: &mut WriteQueue<u8>, now: Instant) -> Vec<u8> {
        assert!(queue.is_due());
        queue
            .take_batch(ALL, BATCH_WORK, now)
            .iter()
            .map(|(_, writer)| *writer)
            .collect()
    }

    /// Returns a queue that has written a batch in no time, and has an open batch of these `keys`.
    fn busy_queue(keys: Range<u8>, now: Instant) -> WriteQueue<u8> {
        let mut queue = WriteQueue::default();
        push_all(&mut queue, 0..1);
        take_keys(&mut queue, now);
        queue.close(&key(0), now);
        push_all(&mut queue, keys);
        take_keys(&mut queue, now);
        queue
    }

    #[test]
    fn a_key_waits_until_its_open_batch_has_an_outcome() {
        let now = now();
        let mut queue = busy_queue(0..4, now);
        push_all(&mut queue, 2..20);
        assert_eq!(take_keys(&mut queue, now), Vec::from_iter(4..20));
        push_all(&mut queue, 4..5);
        queue.close(&key(4), now);
        assert!(!queue.is_due());
        queue.close(&key(0), now);
        assert_eq!(take_keys(&mut queue, now), [2, 3, 4]);
    }

    #[test]
    fn a_key_that_is_set_aside_waits_until_it_is_resumed() {
        let now = now();
        let mut queue = busy_queue(0..3, now);
        push_all(&mut queue, 0..1);
        queue.set_aside(key(0));
        queue.set_aside(key(1));
        queue.close(&key(0), now);
        push_all(&mut queue, 1..3);
        assert_eq!(take_keys(&mut queue, now), [2]);
        queue.close(&key(2), now);
        queue.resume(key(1));
        queue.resume(key(0));
        assert_eq!(take_keys(&mut queue, now), [0, 1]);
    }

    #[test]
    fn a_commit_that_is_given_back_is_sent_again_as_it_was_and_before_the_next_one() {
        let now = now();
        let mut queue = WriteQueue::default();
        push_all(&mut queue, 0..3);
        let batch = queue.take_batch(ALL, BATCH_WORK, now);
        queue.push(row(0, 2, 2), 0);
        queue.give_back(batch);
        queue.close(&key(0), now);
        queue.push(row(1, 2, 2), 1);

        assert_eq!(queue.take_batch(ALL, 1, now), [(row(0, 1, 1), 0)]);
        queue.close(&key(0), now);
        let second = [(row(0, 2, 2), 0), (row(1, 1, 1), 1), (row(2, 1, 1), 2)];
        assert_eq!(queue.take_batch(ALL, BATCH_WORK, now), second);
        queue.close(&key(0), now);
        assert_eq!(queue.take_batch(ALL, BATCH_WORK, now), [(row(1, 2, 2), 1)]);
    }

    #[test]
    fn a_queue_that_is_behind_gives_late_commits_a_small_share() {
        let now = now();
        let mut queue = WriteQueue::default();
        push_all(&mut queue, 0..40);
        queue.handle_late_caller();
        queue.put_off(16, |writer, _| *writer < 10);
        let taken = queue.take_batch(ALL, 16, now).into_iter();
        assert!(taken.map(|(_, key)| key).eq([0].into_iter().chain(10..25)));
        queue.close(&key(0), now);
        assert_eq!(take_keys(&mut queue, now).len(), 24);
        assert!(!queue.is_behind());
    }

    #[test]
    fn a_second_batch_is_as_large_as_the_first_and_there_is_no_third() {
        let now = now();
        for (first, second) in [(1, 16), (30, 30)] {
            let mut queue = busy_queue(0..first, now);
            push_all(&mut queue, 101..100 + second);
            assert!(!queue.is_due());
            push_all(&mut queue, 100..101);
            take_keys(&mut queue, now);
            push_all(&mut queue, 150..250);
            assert!(!queue.is_due());
        }
    }

    #[test]
    fn there_is_no_second_batch_after_a_slow_one_or_beside_one() {
        let now = now();
        let late = now + FAST_TIME;
        let mut queue = busy_queue(0..1, now);
        push_all(&mut queue, 10..30);
        take_keys(&mut queue, late);
        queue.close(&key(10), late);
        push_all(&mut queue, 30..50);
        assert!(!queue.is_due());
        queue.close(&key(0), late);
        take_keys(&mut queue, late);
        push_all(&mut queue, 50..100);
        assert!(!queue.is_due());
    }

    #[test]
    fn auxiliary_rows_add_up_and_the_last_change_of_a_timer_counts() {
        let id = MessageId {
            lane: Bytes::from_static(b"timer"),
            number: MessageNumber::TIMER,
        };
        let timer = Message {
            id: id.clone(),
            due: NextAttempt::at(StoredTime::from_millis(1)),
            since: StoredTime::from_millis(1),
            failures: 0,
            error: None,
            data: Bytes::new(),
        };
        let mut queue = WriteQueue::default();
        for (number, timer) in [(1, Some(timer)), (2, None)] {
            let auxiliary = Some(Arc::new(AuxiliaryRows {
                entries: vec![(number, Bytes::new())],
                own: [(id.clone(), timer)].into(),
                ..AuxiliaryRows::default()
            }));
            queue.push(
                Commit {
                    auxiliary,
                    ..row(1, number, 1)
                },
                (),
            );
        }
        let (commit, ()) = queue.take_batch(ALL, BATCH_WORK, now()).remove(0);
        let auxiliary = commit.auxiliary.unwrap();
        assert_eq!(auxiliary.entries, [(1, Bytes::new()), (2, Bytes::new())]);
        assert_eq!(auxiliary.own, [(id, None)].into());
    }

    #[test]
    fn a_full_batch_has_the_oldest_rows_sorted_by_key() {
        let mut queue = WriteQueue::default();
        for key in [9, 7, 8, 1] {
            queue.push(row(key, 1, 1 << 20), key);
        }
        assert_eq!(take_keys(&mut queue, now()), [7, 8, 9]);
    }

    #[test]
    fn contract_c94_small_commits_and_large_ones_take_turns() {
        let now = now();
        let mut queue = WriteQueue::default();
        for key in 0..8 {
            queue.push(row(key, 1, 2 << 20), key);
        }
        let mut next = |small: Range<u8>| {
            push_all(&mut queue, small);
            let keys = take_keys(&mut queue, now);
            queue.close(&key(keys[0]), now);
            keys
        };
        assert_eq!(next(10..12), [0, 1]);
        assert_eq!(next(12..13), [10, 11, 12]);
        assert_eq!(next(13..14), [2, 3]);
        assert_eq!(next(0..0), [13]);
        assert_eq!(next(0..0), [4, 5]);
        assert_eq!(next(0..0), [6, 7]);
    }

    #[test]
    fn a_probe_passes_no_large_commit() {
        let now = now();
        let mut queue = WriteQueue::default();
        for key in 0..3 {
            queue.push(row(key, 1, BATCH_BYTES), key);
        }
        let probe = reserved_key(PROBE, LeaseId::new(1));
        queue.push(Row::deleted(probe, Version::FIRST).into(), 9);
        assert_eq!(take_keys(&mut queue, now), [0]);
        queue.close(&key(0), now);
        assert_eq!(take_keys(&mut queue, now), [1]);
    }

    #[test]
    fn a_probe_waits_for_the_batches_on_extra_connections() {
        let now = now();
        let mut queue = busy_queue(0..1, now);
        push_all(&mut queue, 1..3);
        let probe = reserved_key(PROBE, LeaseId::new(1));
        queue.push(Row::deleted(probe, Version::FIRST).into(), 9);
        let extra = queue.take_batch(queue.portion(Route::Extra, 0), BATCH_WORK, now);
        assert_eq!(extra.len(), 2);
        queue.close(&key(0), now);
        assert!(!queue.is_due());

        queue.give_back(extra);
        queue.close(&key(1), now);
        assert_eq!(take_keys(&mut queue, now), [1, 2, 9]);
    }
}
