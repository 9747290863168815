//! `ItemObserver`: a callback for changes of the holders of items.

use std::fmt::Debug;

use noex_core::{LocalNode, Pid};

use crate::proto::ItemHolder;

/// Receives notifications when the holder of an item (a name that a distributed supervisor owns
/// for a server) changes. See [`Registry::observe_items`](crate::Registry::observe_items).
pub trait ItemObserver: Debug + Send + Sync {
    /// Called when the holder of `item` may have changed. The pid in `holder` is the process that
    /// has the item's name. The registry is locked during the call, so this method must neither
    /// block nor use the registry.
    fn holder_changed(&self, node: &LocalNode, item: &str, holder: Option<(ItemHolder, Pid)>);
}
