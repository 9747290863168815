//! Pure: `Runnable`, the items that a host can run.

use std::collections::BTreeSet;

use super::event::ItemId;

/// The items that a host can run.
#[derive(Debug)]
pub(crate) enum Runnable {
    All,
    Listed(BTreeSet<ItemId>),
}

impl Runnable {
    pub(crate) fn contains(&self, item: &str) -> bool {
        match self {
            Self::All => true,
            Self::Listed(items) => items.contains(item),
        }
    }
}
