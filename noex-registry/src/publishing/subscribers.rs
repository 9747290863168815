//! `Subscribers`: the subscriptions of this node, and the values from other nodes that they have
//! not read yet.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use noex_core::sorted::{SortedMap, SortedSet, inserted};
use noex_core::{Creation, Pid};

use super::bucket::Bucket;
use super::message::{BEHIND_MAX, Behind, Value};

/// The memory that a parcel takes in a mailbox.
const PARCEL_SIZE: usize = 128;

/// A backlog may always have this size, which is more than one node has on its way.
const BACKLOG_SIZE_MIN: usize = 2 << 20;

/// A backlog may always have this many parcels.
const BACKLOG_COUNT_MIN: usize = 1_024;

#[derive(Default)]
pub(super) struct Subscribers {
    backlogs: SortedMap<Pid, Arc<Backlog>>,
    by_group: SortedSet<(Arc<str>, Pid)>,
    /// The subscriptions that were far behind when they got their last values.
    behind: SortedMap<Pid, Bucket>,
    /// The size of all parcels and their runs.
    unread: Arc<AtomicUsize>,
}

/// The parcels in the mailbox of one subscription.
#[derive(Default)]
struct Backlog {
    count: AtomicUsize,
    size: AtomicUsize,
}

/// Values of one group that have arrived together.
struct Run {
    values: Vec<Value>,
    size: usize,
    unread: Arc<AtomicUsize>,
}

/// A run in the mailbox of one subscription.
pub(super) struct Parcel {
    run: Arc<Run>,
    next: usize,
    backlog: Arc<Backlog>,
}

impl Subscribers {
    pub(super) fn add(&mut self, group: Arc<str>, pid: Pid) {
        self.backlogs.insert(pid, Arc::default());
        self.by_group.insert((group, pid));
    }

    pub(super) fn remove(&mut self, group: Arc<str>, pid: Pid) {
        self.backlogs.remove(&pid);
        self.by_group.remove(&(group, pid));
        self.behind.remove(&pid);
    }

    /// Returns a parcel for each member that is a subscription, and that one of the values is for.
    pub(super) fn share(
        &mut self,
        values: Vec<Value>,
        members: Vec<Pid>,
        unread_max: usize,
    ) -> Vec<(Pid, Parcel)> {
        let run = Arc::new(Run {
            size: values.iter().map(Value::size).sum(),
            values,
            unread: Arc::clone(&self.unread),
        });
        self.unread.fetch_add(run.size, Ordering::Relaxed);
        let room = self.room(unread_max);

        let mut parcels = Vec::new();
        for pid in members {
            if let Some(backlog) = self.backlogs.get(&pid)
                && let Some(next) = run.values.iter().position(|value| value.is_for(pid))
            {
                self.unread.fetch_add(PARCEL_SIZE, Ordering::Relaxed);
                backlog.count.fetch_add(1, Ordering::Relaxed);
                backlog.size.fetch_add(run.size, Ordering::Relaxed);
                if backlog.is_over(room) {
                    self.behind.insert(pid, Bucket::of(&run.values[next].group));
                }
                let run = Arc::clone(&run);
                let backlog = Arc::clone(backlog);
                parcels.push((pid, Parcel { run, next, backlog }));
            }
        }
        parcels
    }

    pub(super) fn behind(&mut self, unread_max: usize) -> Behind {
        let room = self.room(unread_max);
        self.behind
            .retain(|pid, _| self.backlogs[pid].is_over(room));
        let serials = self.behind.keys().map(|pid| pid.serial());
        Behind {
            named: inserted(serials.take(BEHIND_MAX)),
            buckets: inserted(self.behind.values().skip(BEHIND_MAX).copied()),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.backlogs.is_empty()
    }

    /// Returns the subscriptions that were made for a group, even if they are members no more.
    pub(super) fn of_group(&self, group: &Arc<str>, node: Creation) -> Vec<Pid> {
        let key = |serial| (Arc::clone(group), Pid::new(node, serial));
        let found = self.by_group.range(key(0)..=key(u64::MAX));
        found.map(|(_, pid)| *pid).collect()
    }

    fn room(&self, unread_max: usize) -> usize {
        unread_max.saturating_sub(self.unread.load(Ordering::Relaxed))
    }
}

impl Backlog {
    /// A backlog may be as large as the free room. So slow readers leave room for the others.
    fn is_over(&self, room: usize) -> bool {
        let size = self.size.load(Ordering::Relaxed);
        let count = self.count.load(Ordering::Relaxed);
        size > room && (size > BACKLOG_SIZE_MIN || count > BACKLOG_COUNT_MIN)
    }
}

impl Parcel {
    pub(super) fn next_for(&mut self, subscription: Pid) -> Option<&Value> {
        loop {
            let value = self.run.values.get(self.next)?;
            self.next += 1;
            if value.is_for(subscription) {
                return Some(value);
            }
        }
    }
}

impl Drop for Parcel {
    fn drop(&mut self) {
        let Backlog { count, size } = &*self.backlog;
        self.run.unread.fetch_sub(PARCEL_SIZE, Ordering::Relaxed);
        count.fetch_sub(1, Ordering::Relaxed);
        size.fetch_sub(self.run.size, Ordering::Relaxed);
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        self.unread.fetch_sub(self.size, Ordering::Relaxed);
    }
}
