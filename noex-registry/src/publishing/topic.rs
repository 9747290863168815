//! `Topic`: the values of one group that some listener of this node has not read yet.
//!
//! Values have rising indices. Each listener has a *mark* at or shortly before its next value, and
//! the values before the first mark are dropped. So no step takes longer with more listeners,
//! except for waking them.
//!
//! Only age drops an unread value. If a node's unread values exceed the limit, the node drops each
//! value that has been followed by a full limit's worth of bytes. So other readers can't shorten
//! the time that a reader has. Topics under 1 % of the limit are spared, up to half of the limit in
//! total. The search for old values only visits the topics that have changed or lose values, so its
//! cost does not grow with the number of topics.

#[cfg(test)]
use std::cell::Cell;
use std::collections::VecDeque;
use std::mem;
use std::num::NonZero;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::task::{Poll, Waker};

use noex_core::cores::{Padded, Sharding, ThreadIndex};
use noex_core::process::wake;
use parking_lot::{Mutex, MutexGuard};
use slab::Slab;
use smallvec::SmallVec;

use super::backlogs::{Backlog, Backlogs};
use super::counter::Counter;
use super::shared_value::SharedValue;

/// The size up to which a value counts as small.
const SMALL_SIZE_MAX: usize = 16 << 10;

/// How far the estimates of [`Usage`] can be off.
const USAGE_ERROR_MAX: u64 = 2 << 20;

#[cfg(test)]
thread_local! {
    /// How often this thread has locked a topic.
    pub(super) static LOCKS: Cell<usize> = const { Cell::new(0) };
}

/// The sizes of the values in all topics of a node.
pub(super) struct Usage {
    /// Of all values so far. It is the clock by which a value gets old.
    pub(super) appended: Counter,
    /// A value counts for the thread that has appended it.
    pub(super) unread: Counter,
    pub(super) backlogs: Padded<Backlogs>,
    /// `appended` when old values were last dropped.
    swept_at: AtomicU64,
    /// The size of the small topics that were spared then. They don't count towards the limit.
    spared: AtomicUsize,
}

impl Usage {
    pub(super) fn new(sharding: Sharding) -> Self {
        Self {
            appended: Counter::new(sharding, USAGE_ERROR_MAX),
            unread: Counter::new(sharding, USAGE_ERROR_MAX),
            backlogs: Padded::default(),
            swept_at: AtomicU64::new(0),
            spared: AtomicUsize::new(0),
        }
    }

    /// If more than `limit` bytes are unread, drops the old values of the topics that aren't spared.
    pub(super) fn drop_old_values(&self, limit: usize) {
        // A sweep takes a lock that all topics share, so it waits for an eighth of the limit.
        let appended = self.appended.estimate();
        let next_sweep = self.swept_at.load(Ordering::Relaxed) + limit as u64 / 8;
        let allowed = limit + self.spared.load(Ordering::Relaxed);
        if appended < next_sweep || !self.unread.exceeds(allowed) {
            return;
        }
        self.swept_at.store(appended, Ordering::Relaxed);

        let old = appended.saturating_sub(limit as u64);
        let sweep = self.backlogs.sweep(old, limit);
        self.spared.store(sweep.spared, Ordering::Relaxed);
        for topic in sweep.too_slow {
            if topic.trim(topic.lock(), old, self) {
                noex_core::debug!(group = ?topic.group, "a listener is too slow, and gets Missed");
            }
        }
    }
}

pub(super) struct Topic {
    /// Unique on its node, and the same in each run with one seed.
    pub(super) id: u64,
    pub(super) group: Box<str>,
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    /// The index of the first entry.
    first: u64,
    /// `None` if all values are read.
    #[expect(
        clippy::box_collection,
        reason = "most topics are idle, and get a fifth smaller"
    )]
    entries: Option<Box<VecDeque<Entry>>>,
    marks_at_end: u32,
    is_closed: bool,
    /// Whether [`Backlogs`] knows that it must measure this topic again.
    is_changed: bool,
    /// Whether the last value with a known size was small.
    has_small_values: bool,
    /// The listeners that wait at the end. Each new entry takes all of them.
    wakers: Slab<Waker>,
}

struct Entry {
    value: Arc<SharedValue>,
    /// An upper bound of [`Usage::appended`] after this value, so that it is never dropped early.
    appended: u64,
    marks: u32,
    thread: ThreadIndex,
}

/// The place of one listener.
#[derive(Debug)]
pub(super) struct Cursor {
    mark: u64,
    /// How many values it has read since it set its mark.
    pub(super) ahead: u32,
    /// One more than the key of its waker, which is valid while the mark is at the end.
    waker: Option<NonZero<u32>>,
}

impl Cursor {
    pub(super) fn next(&self) -> u64 {
        self.mark + u64::from(self.ahead)
    }
}

impl Topic {
    pub(super) fn new(id: u64, group: &str) -> Arc<Self> {
        Arc::new(Self {
            id,
            group: group.into(),
            queue: Mutex::default(),
        })
    }

    pub(super) fn add_listener(&self) -> Cursor {
        let mut queue = self.lock();
        queue.marks_at_end += 1;
        Cursor {
            mark: queue.end(),
            ahead: 0,
            waker: None,
        }
    }

    pub(super) fn remove_listener(self: &Arc<Self>, cursor: &mut Cursor, usage: &Usage) {
        let mut queue = self.lock();
        let _waker = queue.remove_mark(cursor);
        self.trim(queue, 0, usage);
        if !self.has_listeners() {
            usage.backlogs.forget_if_empty(self);
        }
    }

    pub(super) fn has_listeners(&self) -> bool {
        self.lock().has_listeners()
    }

    /// Returns the index of the next value that is appended.
    pub(super) fn end(&self) -> u64 {
        self.lock().end()
    }

    /// Returns `true` if the next value may be appended without encoding it to learn its size.
    pub(super) fn accepts_unmeasured(&self, usage: &Usage) -> bool {
        if !usage.unread.is_zero_for(ThreadIndex::current()) {
            return false;
        }
        // The sum reads a cache line of each thread, which is too slow for small values.
        let queue = self.lock();
        queue.entries.is_none() && (queue.has_small_values || usage.unread.sum() == 0)
    }

    /// Returns the unread values, if there are any. [`Backlogs`] is told of the next change.
    pub(super) fn take_change(&self) -> Option<Backlog> {
        let mut queue = self.lock();
        queue.is_changed = false;
        let entries = queue.entries.as_ref()?;
        Some(Backlog {
            size: entries.iter().map(|entry| entry.value.size).sum(),
            oldest: entries.front()?.appended,
        })
    }

    pub(super) fn append(
        self: &Arc<Self>,
        values: impl IntoIterator<Item = Arc<SharedValue>>,
        usage: &Usage,
    ) {
        let mut queue = self.lock();
        if queue.is_closed {
            return;
        }
        let thread = ThreadIndex::current();
        for value in values {
            if value.is_measured {
                queue.has_small_values = value.size <= SMALL_SIZE_MAX;
            }
            let marks = mem::take(&mut queue.marks_at_end);
            let entries = queue.entries.get_or_insert_default();
            if let Some(last) = entries.back() {
                last.value.next.get_or_init(|| Arc::downgrade(&value));
            }
            usage.unread.add(thread, value.size);
            usage.appended.add(thread, value.size);
            let appended = usage.appended.estimate() + usage.appended.error_max();
            entries.push_back(Entry {
                value,
                appended,
                marks,
                thread,
            });
        }

        let wakers = mem::take(&mut queue.wakers);
        self.trim(queue, 0, usage);
        for (_, waker) in wakers {
            wake(waker);
        }
    }

    /// Lets the listeners end when they have read all values.
    pub(super) fn close(&self) {
        let mut queue = self.lock();
        queue.is_closed = true;
        let wakers = mem::take(&mut queue.wakers);
        drop(queue);
        for (_, waker) in wakers {
            wake(waker);
        }
    }

    /// Advances the cursor and its mark. Dropped values and gaps in a row count as one gap.
    pub(super) fn poll_next(
        self: &Arc<Self>,
        cursor: &mut Cursor,
        waker: &Waker,
        usage: &Usage,
    ) -> Poll<Option<Arc<SharedValue>>> {
        let mut queue = self.lock();
        let _waker = queue.remove_mark(cursor);

        let wanted = cursor.next();
        cursor.ahead = 0;
        cursor.mark = wanted.max(queue.first);
        while queue.at(cursor.mark).is_some_and(|at| at.value.is_gap()) {
            cursor.mark += 1;
        }

        let polled = if cursor.mark > wanted {
            Poll::Ready(Some(SharedValue::gap()))
        } else if let Some(entry) = queue.at(cursor.mark) {
            cursor.mark += 1;
            Poll::Ready(Some(Arc::clone(&entry.value)))
        } else if queue.is_closed {
            Poll::Ready(None)
        } else {
            if queue.wakers.capacity() == 0 {
                let listeners = queue.marks_at_end as usize + 1;
                queue.wakers.reserve_exact(listeners);
            }
            let key = queue.wakers.insert(waker.clone());
            cursor.waker = u32::try_from(key + 1).ok().and_then(NonZero::new);
            Poll::Pending
        };

        *queue.marks_at(cursor.mark) += 1;
        self.trim(queue, 0, usage);
        polled
    }

    /// Ends each change. Drops the values that are read, and those up to `appended`, a reading of
    /// [`Usage::appended`]. Returns `false` if there was none.
    fn trim(
        self: &Arc<Self>,
        mut queue: MutexGuard<'_, Queue>,
        appended: u64,
        usage: &Usage,
    ) -> bool {
        let can_go = |entry: &mut Entry| entry.marks == 0 || entry.appended <= appended;
        let mut dropped = SmallVec::<[_; 32]>::new();
        while let Some(entries) = &mut queue.entries
            && let Some(entry) = entries.pop_front_if(can_go)
        {
            queue.first += 1;
            *queue.marks_at(0) += entry.marks;
            usage.unread.subtract(entry.thread, entry.value.size);
            dropped.push(entry.value);
        }
        match &mut queue.entries {
            Some(entries) if entries.is_empty() => queue.entries = None,
            Some(entries) if entries.len() <= entries.capacity() / 8 => entries.shrink_to_fit(),
            Some(_) | None => {}
        }
        let is_idle = queue.entries.is_none() && dropped.is_empty();
        if !queue.is_changed && !is_idle && queue.has_listeners() {
            queue.is_changed = true;
            usage.backlogs.set_changed(self);
        }

        // The destructors of users' values run without the lock.
        drop(queue);
        !dropped.is_empty()
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        #[cfg(test)]
        LOCKS.set(LOCKS.get() + 1);
        self.queue.lock()
    }
}

impl Queue {
    /// Returns the waker, so that it can be dropped without the lock.
    fn remove_mark(&mut self, cursor: &mut Cursor) -> Option<Waker> {
        *self.marks_at(cursor.mark) -= 1;
        let key = cursor.waker.take()?;
        if cursor.mark < self.end() {
            return None;
        }
        self.wakers.try_remove(key.get() as usize - 1)
    }

    /// The marks at dropped values count for the first value.
    fn marks_at(&mut self, index: u64) -> &mut u32 {
        let offset = index.saturating_sub(self.first);
        let entries = self.entries.as_mut();
        match entries.and_then(|entries| entries.get_mut(offset as usize)) {
            Some(entry) => &mut entry.marks,
            None => &mut self.marks_at_end,
        }
    }

    fn at(&self, index: u64) -> Option<&Entry> {
        self.entries.as_ref()?.get((index - self.first) as usize)
    }

    const fn has_listeners(&self) -> bool {
        self.marks_at_end > 0 || self.entries.is_some()
    }

    fn end(&self) -> u64 {
        self.first + self.entries.as_ref().map_or(0, |entries| entries.len()) as u64
    }
}
