//! Pure: `HostStore`, what a host with durable servers tells the other hosts about its store.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::plan::ItemId;

/// The store of a host, and the format numbers of its durable items.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct HostStore {
    pub(super) id: u64,
    formats: BTreeMap<ItemId, u32>,
    /// The format number of all items, instead of `formats`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    format_of_all: Option<u32>,
    /// Whether the host answers the call `CanLoad`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) tries_states: bool,
}

impl HostStore {
    /// Returns `None` if no item is durable.
    pub(super) fn new(id: u64, formats: BTreeMap<ItemId, u32>) -> Option<Self> {
        if formats.is_empty() {
            return None;
        }
        Some(Self {
            id,
            formats,
            format_of_all: None,
            tries_states: false,
        })
    }

    /// Returns the store of a host with a dynamic list. Its formats are not known in advance.
    pub(super) const fn without_formats(id: u64) -> Self {
        Self {
            id,
            formats: BTreeMap::new(),
            format_of_all: None,
            tries_states: false,
        }
    }

    /// Returns the same store for a host of entities, whose items all have the same format.
    pub(super) fn without_list(&self) -> Self {
        Self {
            id: self.id,
            formats: BTreeMap::new(),
            format_of_all: self.formats.values().next().copied(),
            tries_states: true,
        }
    }

    pub(super) fn format(&self, item: &str) -> Option<u32> {
        let listed = || self.formats.get(item).copied();
        self.format_of_all.or_else(listed)
    }

    /// Returns the listed items, each with its format number.
    pub(super) fn formats(&self) -> impl Iterator<Item = (&ItemId, u32)> {
        self.formats.iter().map(|(item, format)| (item, *format))
    }
}
