//! `HostStore`: what a host with durable servers tells the other hosts about its store.

use std::collections::BTreeMap;
use std::time::Duration;

use noex_core::LocalNode;
use noex_gen_server::Store;
use serde::{Deserialize, Serialize};

use super::servers::Servers;
use crate::plan::ItemId;

/// The store of a host, and the format numbers of its durable items.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct HostStore {
    pub(super) id: u64,
    /// Whether the store is shared between nodes.
    is_shared: bool,
    /// When the host started.
    since: Duration,
    pub(super) formats: BTreeMap<ItemId, u32>,
    /// Whether the host's node answers [`Store::compare_hosts`]. A node of an older release does
    /// not, and decides by [`wins_over`](Self::wins_over).
    #[serde(default)]
    pub(super) can_compare: bool,
}

impl HostStore {
    pub(super) fn of(servers: &dyn Servers, node: &LocalNode) -> Option<Self> {
        let backend = servers.store()?.backend();
        let with_format = |item: ItemId| servers.format(&item).map(|format| (item, format));
        let formats: BTreeMap<_, _> = servers
            .items()
            .into_iter()
            .filter_map(with_format)
            .collect();
        (!formats.is_empty()).then(|| Self {
            id: backend.id(),
            is_shared: backend.is_shared(),
            since: node.wall_clock(),
            formats,
            can_compare: true,
        })
    }

    /// Returns the value that other hosts get. A store without states describes itself so that it
    /// never [wins](Self::wins_over), because the store of an older release may have states.
    pub(super) fn announced(&self, store: &Store) -> Self {
        let mut announced = self.clone();
        if !store.has_states() {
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
