//! Pure: `List`, the ids and the encoded arguments of the children of a dynamic supervisor.
//!
//! A page is limited to a quarter of `message_size_max`, so that a merged page still fits into a
//! message. The limit only applies to starts, because a merge must drop no child. Hidden entries
//! count towards it, and are removed when a start needs room, or their run is forgotten.

use std::sync::Arc;
use std::time::Duration;

use noex_core::Creation;
use noex_core::sorted::SortedSet;
use serde::{Deserialize, Serialize};

use super::page::{ChildId, Entry, Page, Tag};

/// The number of pages. It is part of the stored format.
pub(super) const PAGES: usize = 64;

/// No child is added beyond this size. A merge can exceed it.
const LIST_SIZE_MAX: usize = 4 << 20;

/// The size of a [`Change::Remove`] without its id, at most.
const REMOVAL_OVERHEAD: usize = 104;

/// A change of a list. Repeating it has no effect.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Change {
    Add {
        id: ChildId,
        entry: Entry,
        /// The host that should claim the child.
        host: Option<Creation>,
    },
    Remove {
        id: ChildId,
        tag: Tag,
        /// The time since the Unix epoch.
        at: Duration,
        /// Whether the entry is only hidden.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        hides: bool,
    },
    Merge {
        number: usize,
        page: Page,
    },
}

impl Change {
    /// Returns the number of the page that changes.
    pub(super) fn page(&self) -> usize {
        match self {
            Self::Add { id, .. } | Self::Remove { id, .. } => page_of(id),
            Self::Merge { number, .. } => *number,
        }
    }

    pub(super) fn size(&self) -> usize {
        match self {
            Self::Add { id, entry, .. } => entry.size(id),
            Self::Remove { id, .. } => id.len() + REMOVAL_OVERHEAD,
            Self::Merge { page, .. } => page.message_size(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct List {
    pages: Vec<Page>,
    /// The size of each page.
    sizes: Vec<usize>,
}

impl List {
    pub(super) fn new() -> Self {
        Self {
            pages: vec![Page::default(); PAGES],
            sizes: vec![0; PAGES],
        }
    }

    /// Applies a change, and returns the ids that it may have affected.
    pub(super) fn apply(&mut self, change: &Change, wall: Duration) -> SortedSet<ChildId> {
        let number = change.page();
        let Some(page) = self.pages.get_mut(number) else {
            return SortedSet::new();
        };
        let size = &mut self.sizes[number];
        let id = match change {
            Change::Add { id, entry, .. } => {
                *size -= page.size_of(id);
                page.add(id, entry);
                id
            }
            Change::Remove { id, tag, at, hides } => {
                *size -= page.size_of(id);
                if *hides {
                    page.hide(id, *tag, *at);
                } else {
                    page.remove(id, *tag, *at);
                }
                id
            }
            Change::Merge { page: other, .. } => {
                let changed = page.merge(other, wall);
                *size = page.size();
                return changed;
            }
        };
        *size += page.size_of(id);
        [Arc::clone(id)].into()
    }

    /// Merges all pages of another copy, and returns the numbers of those that have changed.
    pub(super) fn merge(&mut self, pages: &[Page], wall: Duration) -> Vec<usize> {
        let mut changed = Vec::new();
        for (number, (own, other)) in self.pages.iter_mut().zip(pages).enumerate() {
            if own == other {
                continue;
            }
            let before = own.clone();
            if before == Page::default() {
                *own = other.copy(wall);
            } else {
                own.merge(other, wall);
            }
            if *own != before {
                self.sizes[number] = own.size();
                changed.push(number);
            }
        }
        changed
    }

    /// Returns the changes that bring a copy with these `pages` up to date.
    pub(super) fn missing_in(&self, pages: &[Page]) -> Vec<Change> {
        (0..PAGES)
            .filter(|number| pages.get(*number) != self.pages.get(*number))
            .map(|number| self.whole_page(number))
            .collect()
    }

    pub(super) fn whole_page(&self, number: usize) -> Change {
        let page = self.pages[number].clone();
        Change::Merge { number, page }
    }

    pub(super) fn page(&self, number: usize) -> &Page {
        &self.pages[number]
    }

    /// Returns the pages from the number `first` on, until they have reached `size`.
    pub(super) fn pages_from(&self, first: usize, size: usize) -> &[Page] {
        let rest = self.pages.get(first..).unwrap_or_default();
        &rest[..count_for(size, rest.iter().map(Page::message_size))]
    }

    /// Returns the entries of an id. The first one runs.
    pub(super) fn entries(&self, id: &str) -> &[Entry] {
        self.pages[page_of(id)].entries(id)
    }

    /// Returns the tags of the entries of an id, and then those of its hidden ones.
    pub(super) fn tags(&self, id: &str) -> Vec<Tag> {
        let page = &self.pages[page_of(id)];
        let listed = page.entries(id).iter().map(|entry| entry.tag);
        listed.chain(page.hidden(id)).collect()
    }

    pub(super) fn all_hidden(&self) -> Vec<(ChildId, Tag)> {
        let hidden = self.pages.iter().flat_map(Page::all_hidden);
        hidden.map(|(id, tag)| (Arc::clone(id), tag)).collect()
    }

    /// Returns the tags of the hidden entries that a change could list again.
    pub(super) fn hidden_before(&self, change: &Change) -> SortedSet<Tag> {
        if let Change::Merge { number, .. } = change
            && let Some(page) = self.pages.get(*number)
        {
            page.all_hidden().map(|(_, tag)| tag).collect()
        } else {
            SortedSet::new()
        }
    }

    pub(super) fn should_run(&self, id: &str, tag: Tag) -> bool {
        self.entries(id)
            .first()
            .is_some_and(|entry| entry.tag == tag)
    }

    pub(super) fn has_room(&self, id: &str, entry: &Entry) -> bool {
        let size = entry.size(id);
        self.sizes.iter().sum::<usize>() + size <= LIST_SIZE_MAX
    }

    /// An empty page takes any entry, so that the limit of arguments is the same for all sizes of
    /// messages.
    pub(super) fn has_room_in_page(&self, id: &str, entry: &Entry, size_max: usize) -> bool {
        let used = self.sizes[page_of(id)];
        used == 0 || used + entry.size(id) <= size_max
    }

    pub(super) fn len(&self) -> usize {
        self.pages.iter().map(Page::len).sum()
    }
}

/// Returns how many of the parts with these `sizes` fit into `limit`. The first one always does.
pub(super) fn count_for(limit: usize, sizes: impl Iterator<Item = usize>) -> usize {
    let mut total = 0;
    let mut count = 0;
    for size in sizes {
        total += size;
        if total > limit && count > 0 {
            break;
        }
        count += 1;
    }
    count
}

pub(super) fn page_of(id: &str) -> usize {
    // The FNV-1a hash of the id. It is part of the stored format.
    let mut hash: u32 = 0x811c_9dc5;
    for byte in id.bytes() {
        hash = (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    }
    (hash ^ (hash >> 16)) as usize % PAGES
}
