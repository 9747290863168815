//! Pure: `Page`, a part of the list that is stored, sent and merged on its own.
//!
//! It is the observed-remove set without tombstones of Bieniusa et al., "An Optimized Conflict-free
//! Replicated Set" (2012). Unlike in the paper, the counters of old runs expire, and an entry can
//! be hidden. If two copies disagree about an entry, a merge keeps the later state in this order:
//!
//! ```text
//!   unseen < hidden < listed < removed
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use noex_core::sorted::{SortedSet, sort_by_key};
use serde::{Deserialize, Serialize};

/// How long a page remembers a run after the last of its entries was removed.
const RUN_MEMORY: Duration = Duration::from_hours(30 * 24);

/// The encoded size of an entry without its id and its arguments, at most.
const ENTRY_OVERHEAD: usize = 48;

/// The name of a child within its supervisor.
pub(crate) type ChildId = Arc<str>;

/// Identifies one `start_child`: a run of a coordinator, and the number of the start in that run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Tag {
    pub(super) run: u64,
    pub(super) count: u64,
}

impl Tag {
    pub(crate) const fn to_array(self) -> [u64; 2] {
        [self.run, self.count]
    }
}

/// A child in the list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) tag: Tag,
    pub(crate) args: Bytes,
}

impl Entry {
    pub(super) fn size(&self, id: &str) -> usize {
        id.len() + self.args.len() + ENTRY_OVERHEAD
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Page {
    /// An id has several entries if both sides of a partition have started it. They are sorted by
    /// their tags, and the first one runs.
    children: BTreeMap<ChildId, Vec<Entry>>,
    runs: BTreeMap<u64, Run>,
    /// The children that run at most once, and may still run on a host that is cut off.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    hidden: BTreeMap<ChildId, BTreeSet<Tag>>,
}

/// What a page has seen of one run of a coordinator.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Run {
    /// The highest count of its tags.
    count: u64,
    /// When one of its entries was last removed, in seconds since the Unix epoch.
    removed_at: u64,
}

impl Page {
    /// Adds an entry, unless the page has seen it. The entries of a run must come in their order.
    pub(super) fn add(&mut self, id: &ChildId, entry: &Entry) {
        if self.has_seen(entry.tag) {
            return;
        }
        self.runs.entry(entry.tag.run).or_default().count = entry.tag.count;
        self.insert(id, entry);
    }

    pub(super) fn remove(&mut self, id: &str, tag: Tag, wall: Duration) {
        if let Some(entries) = self.children.get_mut(id) {
            entries.retain(|entry| entry.tag != tag);
            if entries.is_empty() {
                self.children.remove(id);
            }
        }
        self.forget_hidden(id, tag);
        if let Some(run) = self.runs.get_mut(&tag.run) {
            run.removed_at = run.removed_at.max(wall.as_secs());
        }
    }

    /// Removes an entry until a merge with a copy that still lists it.
    pub(super) fn hide(&mut self, id: &ChildId, tag: Tag, wall: Duration) {
        if self.has(id, tag) {
            self.remove(id, tag, wall);
            self.hidden.entry(Arc::clone(id)).or_default().insert(tag);
        }
    }

    /// Merges another copy. An entry is dropped if either copy has removed it.
    /// Returns the ids of the changed entries.
    pub(super) fn merge(&mut self, other: &Self, wall: Duration) -> SortedSet<ChildId> {
        let mut changed = SortedSet::new();
        for (id, entries) in &mut self.children {
            let before = entries.len();
            entries.retain(|entry| !other.has_removed(id, entry.tag));
            if entries.len() != before {
                changed.insert(Arc::clone(id));
            }
        }
        self.children.retain(|_, entries| !entries.is_empty());
        self.retain_hidden(|id, tag| !other.has_removed(id, tag));

        for (id, entries) in &other.children {
            for entry in entries {
                if !self.has_seen(entry.tag) || self.is_hidden(id, entry.tag) {
                    self.forget_hidden(id, entry.tag);
                    self.insert(id, entry);
                    changed.insert(Arc::clone(id));
                }
            }
        }
        for (id, tag) in other.all_hidden() {
            if !self.has_seen(tag) {
                self.hidden.entry(Arc::clone(id)).or_default().insert(tag);
            }
        }

        for (number, theirs) in &other.runs {
            let run = self.runs.entry(*number).or_default();
            run.count = run.count.max(theirs.count);
            run.removed_at = run.removed_at.max(theirs.removed_at);
        }
        self.forget_old_runs(wall);
        changed
    }

    /// Returns the same page as a merge into an empty one, without a lookup for each entry.
    pub(super) fn copy(&self, wall: Duration) -> Self {
        let mut page = self.clone();
        for entry in page.children.values_mut().flatten() {
            // A slice would keep the whole message in memory.
            entry.args = Bytes::copy_from_slice(&entry.args);
        }
        page.forget_old_runs(wall);
        page
    }

    pub(super) fn entries(&self, id: &str) -> &[Entry] {
        self.children.get(id).map_or(&[], Vec::as_slice)
    }

    pub(super) fn has(&self, id: &str, tag: Tag) -> bool {
        self.entries(id).iter().any(|entry| entry.tag == tag)
    }

    pub(super) fn hidden(&self, id: &str) -> impl Iterator<Item = Tag> {
        self.hidden.get(id).into_iter().flatten().copied()
    }

    pub(super) fn all_hidden(&self) -> impl Iterator<Item = (&ChildId, Tag)> {
        self.hidden
            .iter()
            .flat_map(|(id, tags)| tags.iter().map(move |tag| (id, *tag)))
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = &ChildId> {
        self.children.keys()
    }

    pub(super) fn len(&self) -> usize {
        self.children.len()
    }

    pub(super) fn size_of(&self, id: &str) -> usize {
        let listed: usize = self.entries(id).iter().map(|entry| entry.size(id)).sum();
        listed + self.hidden(id).count() * (id.len() + ENTRY_OVERHEAD)
    }

    /// Returns the size of all entries, including the hidden ones.
    pub(super) fn size(&self) -> usize {
        let mut size = 0;
        for (id, entries) in &self.children {
            for entry in entries {
                size += entry.size(id);
            }
        }
        for (id, _) in self.all_hidden() {
            size += id.len() + ENTRY_OVERHEAD;
        }
        size
    }

    /// Returns the size of the entries and the runs.
    pub(super) fn message_size(&self) -> usize {
        self.size() + self.runs.len() * ENTRY_OVERHEAD
    }

    fn has_seen(&self, tag: Tag) -> bool {
        self.runs
            .get(&tag.run)
            .is_some_and(|run| tag.count <= run.count)
    }

    fn has_removed(&self, id: &str, tag: Tag) -> bool {
        self.has_seen(tag) && !self.has(id, tag) && !self.is_hidden(id, tag)
    }

    fn is_hidden(&self, id: &str, tag: Tag) -> bool {
        self.hidden.get(id).is_some_and(|tags| tags.contains(&tag))
    }

    fn forget_hidden(&mut self, id: &str, tag: Tag) {
        if let Some(tags) = self.hidden.get_mut(id) {
            tags.remove(&tag);
            if tags.is_empty() {
                self.hidden.remove(id);
            }
        }
    }

    fn retain_hidden(&mut self, stays: impl Fn(&str, Tag) -> bool) {
        for (id, tags) in &mut self.hidden {
            tags.retain(|tag| stays(id, *tag));
        }
        self.hidden.retain(|_, tags| !tags.is_empty());
    }

    fn insert(&mut self, id: &ChildId, entry: &Entry) {
        let entries = self.children.entry(Arc::clone(id)).or_default();
        entries.reserve_exact(1);
        entries.push(Entry {
            tag: entry.tag,
            // A slice would keep the whole message in memory.
            args: Bytes::copy_from_slice(&entry.args),
        });
        sort_by_key(entries, |entry| entry.tag);
    }

    fn forget_old_runs(&mut self, wall: Duration) {
        let entries = self.children.values().flatten();
        let in_use: SortedSet<u64> = entries.map(|entry| entry.tag.run).collect();
        let limit = wall.saturating_sub(RUN_MEMORY).as_secs();
        self.runs
            .retain(|number, run| in_use.contains(number) || run.removed_at >= limit);

        let known: SortedSet<u64> = self.runs.keys().copied().collect();
        self.retain_hidden(|_, tag| known.contains(&tag.run));
    }
}
