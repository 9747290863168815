//! `Trust`: whether the list of another node may be merged with the one of this node.

use noex_core::{LocalNode, Pid};
use noex_durable::{OtherStore, Store};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trust {
    /// The nodes have the same store, or one of them has none.
    Trusted,
    /// The stores are being compared.
    Unproven,
    /// The node has another store, or a copy. Its terminations must not remove children here.
    Foreign,
}

impl Trust {
    pub(super) fn of(node: &LocalNode, replica: Pid) -> Self {
        let Ok(store) = Store::of(node) else {
            return Self::Trusted;
        };
        match store.conflicts().store_of(node, replica.creation()) {
            OtherStore::Same | OtherStore::Silent => Self::Trusted,
            OtherStore::Asked | OtherStore::Unproven => Self::Unproven,
            OtherStore::Different | OtherStore::Copy => Self::Foreign,
        }
    }
}
