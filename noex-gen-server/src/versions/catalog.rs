//! `Catalog`: the server types of a node that have keys or an encoded state, for its observer.

use std::any::type_name;

use noex_core::LocalNode;
use noex_core::sorted::SortedMap;
use parking_lot::Mutex;

use super::written_format;
use crate::GenServer;
use crate::durable::is_durable;

/// The entity types, movable servers and durable servers of a node, by their protocol names. It is
/// an extension of the nodes that can have an observer.
#[derive(Debug, Default)]
pub struct Catalog(Mutex<SortedMap<&'static str, CatalogEntry>>);

/// A server type in a [`Catalog`].
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct CatalogEntry {
    /// The protocol name.
    pub protocol: &'static str,
    /// The name of the Rust type.
    pub server: &'static str,
    /// The format number of the state, or `None` if the state is never encoded.
    pub format: Option<u32>,
    /// The format in which a state is written if that loses nothing.
    pub written_format: u32,
    /// Whether the store has the state.
    pub is_durable: bool,
}

impl Catalog {
    /// Adds `S` to the catalog of `node`, if the node has one.
    pub fn note<S: GenServer>(node: &LocalNode) {
        Self::add(node, CatalogEntry::of::<S>());
    }

    /// Returns the entries of `node`, sorted by protocol name.
    #[must_use]
    pub fn entries(node: &LocalNode) -> Vec<CatalogEntry> {
        let catalog = node.extension::<Self>().unwrap_or_default();
        catalog.0.lock().values().copied().collect()
    }

    fn add(node: &LocalNode, entry: CatalogEntry) {
        if let Some(catalog) = node.extension::<Self>() {
            catalog.0.lock().insert(entry.protocol, entry);
        }
    }
}

impl FromIterator<CatalogEntry> for Catalog {
    fn from_iter<I: IntoIterator<Item = CatalogEntry>>(entries: I) -> Self {
        let entries = entries.into_iter().map(|entry| (entry.protocol, entry));
        Self(Mutex::new(entries.collect()))
    }
}

impl CatalogEntry {
    /// Returns the entry for `S`.
    #[must_use]
    pub fn of<S: GenServer>() -> Self {
        Self {
            protocol: S::protocol(),
            server: type_name::<S>(),
            format: S::STATE_CODEC.map(|codec| codec.format),
            written_format: written_format::<S>(),
            is_durable: const { is_durable::<S>() },
        }
    }
}
