//! Pure: `Runnable`, the items that a host can run.

use noex_core::sorted::SortedSet;

use super::event::ItemId;

/// The items that a host can run.
#[derive(Debug)]
pub(crate) enum Runnable {
    All,
    Listed(SortedSet<ItemId>),
}

impl Runnable {
    pub(crate) fn contains(&self, item: &str) -> bool {
        match self {
            Self::All => true,
            Self::Listed(items) => items.contains(item),
        }
    }
}
