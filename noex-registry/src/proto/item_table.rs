//! Pure: `Items`, which tracks the holders of all items, and the servers of the items of this
//! node.

use std::ops::Bound;
use std::sync::Arc;

use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{Creation, Pid};

use super::claim::ClaimHistory;
use super::items::probation::{Losses, Probation};

/// The node that owns an item (a name that a distributed supervisor owns for a server).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ItemHolder {
    /// The node.
    pub node: Creation,
    /// Whether the node is handing the item over to another one.
    pub is_draining: bool,
    /// Whether the previous holder still has its claim to the item. While it does, it can take back
    /// the item and the state that it has sent, so the new server must not receive messages.
    pub is_arriving: bool,
    /// Whether the item's server has ended and will not be restarted.
    pub is_finished: bool,
    /// Whether a dynamic child is suspected if the node crashes.
    #[doc(hidden)]
    pub probation: Probation,
    /// The nodes that were recently lost while they ran a dynamic child.
    #[doc(hidden)]
    pub losses: Losses,
    /// Whether the item is a dynamic child that no other host will start again.
    #[doc(hidden)]
    pub runs_once: bool,
}

impl ItemHolder {
    /// Creates an `ItemHolder` for `node`.
    #[must_use]
    pub const fn new(node: Creation, is_draining: bool) -> Self {
        Self {
            node,
            is_draining,
            is_arriving: false,
            is_finished: false,
            probation: Probation::New,
            losses: Losses::NONE,
            runs_once: false,
        }
    }
}

/// A change of an item, posted to the distributed supervisors (hosts) of this node.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ItemEvent {
    /// The item has a new holder, or no longer has one.
    Changed {
        /// The item.
        item: Arc<str>,
        /// The new holder.
        holder: Option<ItemHolder>,
    },
    /// The receiver of this event has lost its claim to the item.
    Lost {
        /// The item.
        item: Arc<str>,
        /// The process that now has the item's name: the server of the item, or its host if the
        /// server is not running.
        winner: Pid,
        /// Whether the item was handed over to the winner.
        was_handed_over: bool,
    },
    /// Like [`Changed`](Self::Changed), for several items.
    #[doc(hidden)]
    AllChanged {
        /// Each item with its new holder, in the order of the changes.
        changes: Vec<(Arc<str>, Option<ItemHolder>)>,
    },
    /// All members have granted these tentative claims of the receiver, which can use them now.
    #[doc(hidden)]
    Granted {
        /// The items.
        items: Vec<Arc<str>>,
    },
    /// The answer to [`Registry::catch_up`](crate::Registry::catch_up).
    #[doc(hidden)]
    CaughtUp,
}

/// A claim that the node `from` hands over to this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct HandedOver {
    pub from: Creation,
    pub history: ClaimHistory,
}

/// The changes of holders that are reported to a host.
#[derive(Debug)]
pub(crate) enum Interest {
    /// Those of all items, each as an [`ItemEvent::Changed`].
    AllItems,
    /// Those of the items with this prefix, together for each input.
    Prefix(String),
}

/// The holders of all items in the cluster, and details of the items of this node.
#[derive(Debug, Default)]
pub(crate) struct Items {
    holders: SortedMap<Arc<str>, ItemHolder>,
    local: SortedMap<Arc<str>, LocalItem>,
    /// The item that each server runs.
    by_process: SortedMap<Pid, Arc<str>>,
    /// The items that have each alias. While a name passes from one item to another, both have it.
    by_alias: SortedMap<Arc<str>, SortedSet<Arc<str>>>,
    /// The distributed supervisors (hosts) of this node.
    hosts: SortedMap<Pid, Interest>,
    /// The changes of holders that the hosts have not been told of yet.
    changes: Vec<(Arc<str>, Option<ItemHolder>)>,
}

/// An item that a host of this node owns.
#[derive(Debug, Default)]
pub(super) struct LocalItem {
    pub process: Option<Pid>,
    /// Other names of the item's server.
    pub aliases: SortedSet<Arc<str>>,
}

impl Items {
    pub(super) fn add_host(&mut self, host: Pid, interest: Interest) {
        self.hosts.insert(host, interest);
    }

    /// Removes a host. Returns `true` if the process was a host.
    pub(super) fn remove_host(&mut self, pid: Pid) -> bool {
        self.hosts.remove(&pid).is_some()
    }

    pub(super) fn add_local(&mut self, item: Arc<str>) {
        self.local.entry(item).or_default();
    }

    pub(super) fn remove_local(&mut self, item: &str) -> Option<LocalItem> {
        let local = self.local.remove(item)?;
        if let Some(process) = local.process {
            self.by_process.remove(&process);
        }
        for alias in &local.aliases {
            if let Some(items) = self.by_alias.get_mut(alias) {
                items.remove(item);
                if items.is_empty() {
                    self.by_alias.remove(alias);
                }
            }
        }
        Some(local)
    }

    pub(super) fn server_started(&mut self, item: &Arc<str>, pid: Pid) {
        if let Some(local) = self.local.get_mut(item) {
            local.process = Some(pid);
            self.by_process.insert(pid, Arc::clone(item));
        }
    }

    /// Records that a process has ended. If it was the server of an item, returns the item.
    pub(super) fn server_ended(&mut self, pid: Pid) -> Option<Arc<str>> {
        let item = self.by_process.remove(&pid)?;
        if let Some(local) = self.local.get_mut(&item) {
            local.process = None;
        }
        Some(item)
    }

    /// Records another name of a process that runs an item.
    pub(super) fn add_alias(&mut self, pid: Pid, name: &Arc<str>) {
        if let Some(item) = self.by_process.get(&pid)
            && let Some(local) = self.local.get_mut(item)
        {
            local.aliases.insert(Arc::clone(name));
            let items = self.by_alias.entry(Arc::clone(name)).or_default();
            items.insert(Arc::clone(item));
        }
    }

    pub(super) fn remove_alias(&mut self, name: &str) {
        for item in self.by_alias.remove(name).unwrap_or_default() {
            if let Some(local) = self.local.get_mut(&item) {
                local.aliases.remove(name);
            }
        }
    }

    /// Sets the holder of an item, and returns the previous holder.
    pub(super) fn set_holder(
        &mut self,
        item: &Arc<str>,
        holder: Option<ItemHolder>,
    ) -> Option<ItemHolder> {
        let before = match holder {
            Some(holder) => self.holders.insert(Arc::clone(item), holder),
            None => self.holders.remove(item),
        };
        if before != holder && !self.hosts.is_empty() {
            self.changes.push((Arc::clone(item), holder));
        }
        before
    }

    /// Removes the changes of holders, and returns them as events for the hosts.
    pub(super) fn take_events(&mut self) -> Vec<(Pid, ItemEvent)> {
        let all = std::mem::take(&mut self.changes);
        let mut events = Vec::new();
        for changes in all.chunk_by(|(one, _), (next, _)| parent(one) == parent(next)) {
            let (first, _) = &changes[0];
            for (host, interest) in &self.hosts {
                match interest {
                    Interest::Prefix(prefix) if first.starts_with(prefix) => {
                        let changes = changes.to_vec();
                        events.push((*host, ItemEvent::AllChanged { changes }));
                    }
                    Interest::Prefix(_) => {}
                    Interest::AllItems => {
                        for (item, holder) in changes.iter().cloned() {
                            events.push((*host, ItemEvent::Changed { item, holder }));
                        }
                    }
                }
            }
        }
        events
    }

    /// Returns the items that this node owns.
    pub(super) fn local(&self) -> impl Iterator<Item = &Arc<str>> {
        self.local.keys()
    }

    pub(super) fn is_local(&self, item: &str) -> bool {
        self.local.contains_key(item)
    }

    pub(super) fn run_by(&self, pid: Pid) -> Option<&Arc<str>> {
        self.by_process.get(&pid)
    }

    pub(crate) fn holder(&self, item: &str) -> Option<ItemHolder> {
        self.holders.get(item).copied()
    }

    pub(crate) fn holders(&self, prefix: &str) -> Vec<(Arc<str>, ItemHolder)> {
        let from = (Bound::Included(prefix), Bound::Unbounded);
        self.holders
            .range::<str, _>(from)
            .take_while(|(item, _)| item.starts_with(prefix))
            .map(|(item, holder)| (Arc::clone(item), *holder))
            .collect()
    }

    /// Returns `true` if this node owns at least one item.
    pub(crate) fn has_local(&self) -> bool {
        !self.local.is_empty()
    }

    pub(crate) fn is_host(&self, pid: Pid) -> bool {
        self.hosts.contains_key(&pid)
    }

    /// Returns `true` if the process is a host or runs an item.
    pub(crate) fn contains(&self, pid: Pid) -> bool {
        self.is_host(pid) || self.by_process.contains_key(&pid)
    }

    /// Returns the name of the item, followed by the other names of its server.
    pub(super) fn names_of(&self, item: &Arc<str>) -> Vec<Arc<str>> {
        let aliases = self
            .local
            .get(item)
            .into_iter()
            .flat_map(|local| local.aliases.iter().cloned());
        [Arc::clone(item)].into_iter().chain(aliases).collect()
    }
}

/// Returns a name up to and including its last `/`. Thousands of items with the same parent change
/// together, so the receivers of a change are only searched for when the parent changes.
pub(crate) fn parent(name: &str) -> &str {
    match name.bytes().rposition(|byte| byte == b'/') {
        Some(last) => &name[..=last],
        None => "",
    }
}
