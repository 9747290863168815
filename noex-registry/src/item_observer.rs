//! `ItemObserver`: follows the holders of items.

use std::fmt::Debug;

use noex_core::{LocalNode, Pid};

use crate::proto::ItemHolder;

/// Is told about the holders of items; see
/// [`Registry::observe_items`](crate::Registry::observe_items).
pub trait ItemObserver: Debug + Send + Sync {
    /// Called when the holder of `item` may have changed. The pid is the process that has the
    /// item's name. The registry is locked, so this must neither block nor use the registry.
    fn holder_changed(&self, node: &LocalNode, item: &str, holder: Option<(ItemHolder, Pid)>);
}
