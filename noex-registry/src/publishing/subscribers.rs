//! `Subscribers`: the subscriptions of this node, and the values from other nodes that they have
//! not read yet.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use noex_core::{Creation, Pid};

use super::message::{BEHIND_MAX, Behind, Value};
use super::subscription::UNREAD_MAX;

#[derive(Default)]
pub(super) struct Subscribers {
    backlogs: BTreeMap<Pid, Arc<Backlog>>,
    by_group: BTreeSet<(Arc<str>, Pid)>,
    /// The subscriptions that were far behind when they got their last values.
    behind: BTreeSet<Pid>,
    /// The size of all runs that some subscription has not read.
    unread: Arc<AtomicUsize>,
}

/// The values in the mailbox of one subscription.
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
        let size_max = self.backlog_size_max(unread_max);

        let mut parcels = Vec::new();
        for pid in members {
            if let Some(backlog) = self.backlogs.get(&pid)
                && let Some(next) = run.values.iter().position(|value| value.is_for(pid))
            {
                backlog.count.fetch_add(run.values.len(), Ordering::Relaxed);
                backlog.size.fetch_add(run.size, Ordering::Relaxed);
                if backlog.is_over(size_max) {
                    self.behind.insert(pid);
                }
                let run = Arc::clone(&run);
                let backlog = Arc::clone(backlog);
                parcels.push((pid, Parcel { run, next, backlog }));
            }
        }
        parcels
    }

    pub(super) fn behind(&mut self, unread_max: usize) -> Behind {
        let size_max = self.backlog_size_max(unread_max);
        self.behind
            .retain(|pid| self.backlogs[pid].is_over(size_max));
        let serials = self.behind.iter().map(|pid| pid.serial());
        Behind {
            named: serials.take(BEHIND_MAX).collect(),
            has_more: self.behind.len() > BEHIND_MAX,
        }
    }

    /// Returns the subscriptions that were made for a group, even if they are members no more.
    pub(super) fn of_group(&self, group: &Arc<str>, node: Creation) -> Vec<Pid> {
        let key = |serial| (Arc::clone(group), Pid::new(node, serial));
        let found = self.by_group.range(key(0)..=key(u64::MAX));
        found.map(|(_, pid)| *pid).collect()
    }

    /// A backlog may be as large as the free room. So slow readers leave room for the others.
    fn backlog_size_max(&self, unread_max: usize) -> usize {
        unread_max.saturating_sub(self.unread.load(Ordering::Relaxed))
    }
}

impl Backlog {
    fn is_over(&self, size_max: usize) -> bool {
        self.count.load(Ordering::Relaxed) > UNREAD_MAX
            && self.size.load(Ordering::Relaxed) > size_max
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
        count.fetch_sub(self.run.values.len(), Ordering::Relaxed);
        size.fetch_sub(self.run.size, Ordering::Relaxed);
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        self.unread.fetch_sub(self.size, Ordering::Relaxed);
    }
}
