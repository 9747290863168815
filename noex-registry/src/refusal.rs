//! `Refusal`: keeps the callers whose calls to a kept name have failed from waiting for it again.

use std::sync::Arc;

use noex_core::call::Blockers;
use noex_core::{LocalNode, current_pid};
use parking_lot::Mutex;

/// While this exists, `NoProcess` is final for a call of one of its callers to one of its names.
#[derive(Debug)]
pub struct Refusal {
    all: Arc<Refusals>,
    entry: Arc<Entry>,
}

/// An extension of a node.
#[derive(Debug, Default)]
struct Refusals(Mutex<Vec<Arc<Entry>>>);

#[derive(Debug)]
struct Entry {
    names: Vec<Arc<str>>,
    callers: Blockers,
}

impl Refusal {
    /// Begins a refusal. The calls that already wait must be failed afterwards.
    #[must_use]
    pub fn new(node: &LocalNode, names: Vec<Arc<str>>, callers: Blockers) -> Self {
        let all = node.extension_or_default::<Refusals>();
        let entry = Arc::new(Entry { names, callers });
        all.0.lock().push(Arc::clone(&entry));
        Self { all, entry }
    }

    /// Returns `true` if the running code must not wait for `name`.
    pub(crate) fn applies(node: &LocalNode, name: &str) -> bool {
        let Some(all) = node.extension::<Refusals>() else {
            return false;
        };
        let Some(caller) = current_pid() else {
            return false;
        };
        let entries = all.0.lock();
        entries.iter().any(|entry| {
            entry.names.iter().any(|own| **own == *name) && entry.callers.contains(node, caller)
        })
    }
}

impl Drop for Refusal {
    fn drop(&mut self) {
        let mut entries = self.all.0.lock();
        entries.retain(|entry| !Arc::ptr_eq(entry, &self.entry));
    }
}
