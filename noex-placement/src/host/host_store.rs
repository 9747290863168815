//! Pure: `HostStore`, what a host with durable servers tells the other hosts about its store.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::plan::ItemId;

/// The store of a host, and the format numbers of its durable items.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct HostStore {
    pub(super) id: u64,
    /// Whether the store is shared between nodes.
    is_shared: bool,
    /// When the host started.
    since: Duration,
    formats: BTreeMap<ItemId, u32>,
    /// Whether the host's node answers `Store::compare_hosts`. A node of an older release does
    /// not, and decides by [`wins_over`](Self::wins_over).
    #[serde(default)]
    pub(super) can_compare: bool,
}

impl HostStore {
    /// Returns `None` if no item is durable.
    pub(super) fn new(
        id: u64,
        is_shared: bool,
        since: Duration,
        formats: BTreeMap<ItemId, u32>,
    ) -> Option<Self> {
        (!formats.is_empty()).then_some(Self {
            id,
            is_shared,
            since,
            formats,
            can_compare: true,
        })
    }

    pub(super) fn format(&self, item: &str) -> Option<u32> {
        self.formats.get(item).copied()
    }

    /// Returns the value that other hosts get. A store without states describes itself so that it
    /// never [wins](Self::wins_over), because the store of an older release may have states.
    pub(super) fn announced(&self, has_states: bool) -> Self {
        let mut announced = self.clone();
        if !has_states {
            (announced.is_shared, announced.since) = (false, Duration::MAX);
        }
        announced
    }

    /// A shared store wins over a local one. Otherwise the store of the oldest host wins.
    pub(super) fn wins_over(&self, other: &Self) -> bool {
        let rank = |it: &Self| (!it.is_shared, it.since, it.id);
        self.id != other.id && rank(self) < rank(other)
    }
}
