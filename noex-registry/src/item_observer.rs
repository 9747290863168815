//! `ItemObserver`: a callback for changes of the holders of items.

use std::fmt::Debug;
use std::sync::Arc;

use noex_core::{LocalNode, Pid};

use crate::proto::{ItemHolder, parent};

/// Receives notifications when the holder of an item (a name that a distributed supervisor owns
/// for a server) changes. See `Registry::observe_items`.
pub trait ItemObserver: Debug + Send + Sync {
    /// Called when the holder of `item` may have changed. The pid in `holder` is the process that
    /// has the item's name. The registry is locked during the call, so this method must neither
    /// block nor use the registry.
    fn holder_changed(&self, node: &LocalNode, item: &str, holder: Option<(ItemHolder, Pid)>);
}

/// The observers of a node, each with the prefix of the names that it listens to.
#[derive(Debug, Default)]
pub(crate) struct ItemObservers {
    all: Vec<(String, Arc<dyn ItemObserver>)>,
    last: Option<Candidates>,
}

/// The observers that can match the names with the same [`parent`] as the last name.
#[derive(Debug)]
struct Candidates {
    parent: String,
    indices: Vec<usize>,
}

impl ItemObservers {
    pub(crate) fn add(&mut self, prefix: String, observer: Arc<dyn ItemObserver>) {
        self.all.push((prefix, observer));
        self.last = None;
    }

    /// Calls the observers of a name. `holder` returns its holder.
    pub(crate) fn notify(
        &mut self,
        node: &LocalNode,
        name: &str,
        holder: impl Fn() -> Option<(ItemHolder, Pid)>,
    ) {
        let parent = parent(name);
        self.last.take_if(|last| last.parent != parent);
        let candidates = self.last.get_or_insert_with(|| {
            let mut indices = Vec::new();
            for (index, (prefix, _)) in self.all.iter().enumerate() {
                if parent.starts_with(prefix) || prefix.starts_with(parent) {
                    indices.push(index);
                }
            }
            Candidates {
                parent: parent.to_owned(),
                indices,
            }
        });

        for index in &candidates.indices {
            let (prefix, observer) = &self.all[*index];
            if let Some(item) = name.strip_prefix(prefix) {
                observer.holder_changed(node, item, holder());
            }
        }
    }
}
