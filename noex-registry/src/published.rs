//! `Published`: the holders of names and the members of groups, readable without the driver's lock.

use std::fmt;
use std::ops::{RangeBounds, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use dashmap::{DashMap, DashSet};
use noex_core::sorted::{SortedSet, sort};
use noex_core::{Creation, LocalNode, Pid};

use crate::presence::Roster;
use crate::proto::{GroupEvent, is_node_pid};
use crate::publishing::{PublishingStats, Relay};
use crate::waiters::Waiters;

/// The start of the names of the groups in which nodes announce the server types that they can
/// start. These groups can be used by name, but are neither listed nor counted.
pub const SPAWNER_GROUPS: &str = "noex.spawner:";

/// The holders of names and the members of groups. A read takes the read lock of one shard.
pub(crate) struct Published {
    names: Table<PublishedName>,
    groups: Table<Members>,
    /// Numbers the changes of all rosters.
    value_changes: AtomicU64,
    /// The local processes that have an entry or watch a group. When one of them ends, the machine
    /// must be told.
    watched: DashSet<Pid, foldhash::fast::RandomState>,
    /// The tasks that wait for another holder of a name.
    name_waiters: Waiters,
    /// The tasks that wait for more members of a group.
    group_waiters: Waiters,
    /// The tasks that wait for a change of a roster.
    pub(crate) value_waiters: Waiters,
    /// Gets the changes of the *hidden groups*, whose members are nodes instead of processes.
    pub(crate) relay: Arc<Relay>,
}

/// The members of a group. Those with values are in the roster, and all others are plain.
#[derive(Default)]
struct Members {
    plain: SortedSet<Pid>,
    roster: Option<Box<Roster>>,
}

impl Members {
    fn len(&self) -> usize {
        let with_values = self.roster.as_ref().map_or(0, |roster| roster.values.len());
        self.plain.len() + with_values
    }

    fn has_value(&self, pid: Pid) -> bool {
        let roster = self.roster.as_ref();
        roster.is_some_and(|roster| roster.values.contains_key(&pid))
    }

    fn sorted(&self, range: impl RangeBounds<Pid> + Clone) -> Vec<Pid> {
        let mut members: Vec<Pid> = self.plain.range(range.clone()).copied().collect();
        if let Some(roster) = &self.roster {
            members.extend(roster.values.range(range).map(|(pid, _)| *pid));
            sort(&mut members);
        }
        members
    }
}

/// The published information about a name, which callers use to find its holder.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct PublishedName {
    pub(crate) holder: Option<Pid>,
    /// Whether the name belongs to an item, which means that a distributed supervisor owns it and
    /// can restart its server.
    pub(crate) is_item: bool,
    /// Whether a new holder is expected soon, for example because the last holder's node is
    /// stopping.
    pub(crate) is_awaited: bool,
    /// Whether the name belongs to an item, or has done so last and is awaited.
    pub(crate) follows_item: bool,
    /// Whether the next holder backs off, so that calls fail instead of waiting for it.
    pub(crate) refuses_calls: bool,
    /// The node of the holder, or of the last one while the name is awaited.
    pub(crate) node: Option<Creation>,
}

impl PublishedName {
    /// Returns `true` if the name belongs to an item whose server has ended and will not be
    /// restarted.
    pub(crate) const fn is_finished(&self) -> bool {
        self.is_item && self.holder.is_none() && !self.is_awaited
    }
}

/// A concurrent map by name. It uses a high-quality hash function, because users choose the names.
type Table<V> = DashMap<Arc<str>, V, foldhash::quality::RandomState>;

/// Counts of names, groups and published values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stats {
    /// The number of names that are currently registered across the cluster.
    pub registrations: usize,
    /// The number of names that belong to processes on this node.
    pub local_registrations: usize,
    /// The number of groups in the cluster that have at least one member.
    pub groups: usize,
    /// This node's publish/subscribe statistics.
    pub publishing: PublishingStats,
}

impl Published {
    pub(crate) fn new(node: &LocalNode) -> Self {
        Self {
            names: node.sharding().map(),
            groups: node.sharding().map(),
            value_changes: AtomicU64::new(0),
            watched: DashSet::default(),
            name_waiters: Waiters::default(),
            group_waiters: Waiters::default(),
            value_waiters: Waiters::default(),
            relay: Relay::new(node),
        }
    }

    pub(crate) fn set_holder(
        &self,
        name: &Arc<str>,
        holder: Option<Pid>,
        is_item: bool,
        refuses_calls: bool,
    ) {
        if holder.is_some() || is_item || self.names.contains_key(name) {
            self.change(name, |name| {
                name.holder = holder;
                name.is_item = is_item;
                name.refuses_calls = refuses_calls;
            });
        }
        self.name_waiters.notify(name);
    }

    pub(crate) fn set_awaited(&self, name: &Arc<str>, is_awaited: bool) {
        self.change(name, |name| name.is_awaited = is_awaited);
        self.name_waiters.notify(name);
    }

    fn change(&self, name: &Arc<str>, change: impl FnOnce(&mut PublishedName)) {
        let mut entry = self.names.entry(Arc::clone(name)).or_default();
        change(&mut entry);
        let is_between_holders = entry.is_awaited && entry.holder.is_none();
        entry.follows_item = entry.is_item || (entry.follows_item && is_between_holders);
        if !is_between_holders {
            entry.node = entry.holder.map(Pid::creation);
        }
        let is_unused = *entry == PublishedName::default();
        drop(entry);
        if is_unused {
            self.names.remove(name);
        }
    }

    pub(crate) fn find(&self, name: &str) -> PublishedName {
        self.names.get(name).map(|name| *name).unwrap_or_default()
    }

    pub(crate) fn watch(&self, pid: Pid) {
        self.watched.insert(pid);
    }

    pub(crate) fn unwatch(&self, pid: Pid) {
        self.watched.remove(&pid);
    }

    pub(crate) fn is_watched(&self, pid: Pid) -> bool {
        self.watched.contains(&pid)
    }

    /// Calls `find` now and after each change of the claims to a name, until it returns `Some`.
    pub(crate) async fn wait_for_name<T>(&self, name: &str, find: impl Fn() -> Option<T>) -> T {
        self.name_waiters.wait_for(name, find).await
    }

    /// Waits until the server of the item with this name has ended, and will not be restarted.
    pub(crate) async fn finished(&self, name: &str) {
        let find = || {
            if self.find(name).is_finished() {
                Some(())
            } else {
                None
            }
        };
        self.name_waiters.wait_for(name, find).await;
    }

    /// Waits until calls to a name must fail, because its next holder backs off.
    pub(crate) async fn refusal(&self, name: &str) {
        let find = || self.find(name).refuses_calls.then_some(());
        self.name_waiters.wait_for(name, find).await;
    }

    /// Waits until a group has at least `count` members, and returns all of them.
    pub(crate) async fn wait_for_members(&self, group: &str, count: usize) -> Vec<Pid> {
        // Each join repeats this, so it must not copy a group that is still too small.
        let find = || match self.groups.get(group) {
            Some(members) if members.len() >= count => Some(members.sorted(..)),
            None if count == 0 => Some(Vec::new()),
            Some(_) | None => None,
        };
        self.group_waiters.wait_for(group, find).await
    }

    pub(crate) fn publish_group(&self, event: GroupEvent) {
        if is_node_pid(event.pid()) {
            return self.relay.handle_group(&event);
        }
        match event {
            GroupEvent::Joined { group, pid } => {
                let mut members = self.groups.entry(Arc::clone(&group)).or_default();
                if !members.has_value(pid) {
                    members.plain.insert(pid);
                }
                drop(members);
                self.group_waiters.notify(&group);
            }
            GroupEvent::Left { group, pid } => {
                let mut had_value = false;
                self.groups.remove_if_mut(&group, |_, members| {
                    had_value = !members.plain.remove(&pid);
                    if had_value {
                        self.change_roster(members, pid, None);
                    }
                    members.plain.is_empty() && members.roster.is_none()
                });
                if had_value {
                    self.value_waiters.notify(&group);
                }
            }
        }
    }

    pub(crate) fn set_value(&self, group: &Arc<str>, pid: Pid, value: Bytes) {
        let mut members = self.groups.entry(Arc::clone(group)).or_default();
        members.plain.remove(&pid);
        self.change_roster(&mut members, pid, Some(value));
        drop(members);
        self.value_waiters.notify(group);
    }

    fn change_roster(&self, members: &mut Members, pid: Pid, value: Option<Bytes>) {
        let number = self.value_changes.fetch_add(1, Ordering::Relaxed);
        let roster = members.roster.get_or_insert_default();
        roster.change(number, pid, value);
        if roster.values.is_empty() {
            members.roster = None;
        }
    }

    /// Calls `read` under the lock of the group's shard.
    pub(crate) fn read_roster<T>(&self, group: &str, read: impl FnOnce(&Roster) -> T) -> T {
        let members = self.groups.get(group);
        let roster = members.as_ref().and_then(|found| found.roster.as_deref());
        let empty = Roster::default();
        read(roster.unwrap_or(&empty))
    }

    pub(crate) fn holder(&self, name: &str) -> Option<Pid> {
        self.find(name).holder
    }

    pub(crate) fn names(&self) -> Vec<(Arc<str>, Pid)> {
        let names = self.names.iter();
        let taken = names.filter_map(|entry| Some((Arc::clone(entry.key()), entry.holder?)));
        let mut names: Vec<_> = taken.collect();
        sort(&mut names);
        names
    }

    pub(crate) fn is_member(&self, group: &str, pid: Pid) -> bool {
        let members = self.groups.get(group);
        members.is_some_and(|members| members.plain.contains(&pid) || members.has_value(pid))
    }

    pub(crate) fn members(&self, group: &str) -> Vec<Pid> {
        match self.groups.get(group) {
            Some(members) => members.sorted(..),
            None => Vec::new(),
        }
    }

    /// Returns the members on `node`.
    pub(crate) fn members_of(&self, group: &str, node: Creation) -> Vec<Pid> {
        let Some(members) = self.groups.get(group) else {
            return Vec::new();
        };
        members.sorted(pids_of(node))
    }

    pub(crate) fn groups(&self) -> Vec<Arc<str>> {
        let groups = self.groups.iter();
        let mut groups: Vec<_> = groups.map(|entry| Arc::clone(entry.key())).collect();
        sort(&mut groups);
        groups
    }

    pub(crate) fn stats(&self, own: Creation) -> Stats {
        let mut registrations = 0;
        let mut local_registrations = 0;
        for holder in self.names.iter().filter_map(|name| name.holder) {
            registrations += 1;
            local_registrations += usize::from(holder.creation() == own);
        }
        let groups = self.groups.iter();
        Stats {
            registrations,
            local_registrations,
            groups: groups.filter(|group| is_listed(group.key())).count(),
            publishing: self.relay.stats(),
        }
    }
}

pub(crate) fn is_listed(group: &str) -> bool {
    !group.starts_with(SPAWNER_GROUPS)
}

const fn pids_of(node: Creation) -> RangeInclusive<Pid> {
    Pid::new(node, 0)..=Pid::new(node, u64::MAX)
}

impl fmt::Debug for Published {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = self.names.len();
        let groups = self.groups.len();
        write!(f, "{names} names, {groups} groups")
    }
}
