//! Pure: `Bases`, the bases of the large states that this node has written most recently.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use noex_durable::backend::{Key, Row, Version};

use super::patch::Base;

/// The limit of each of the two generations.
const GENERATION_BYTES: usize = 32 << 20;

/// This only saves work. The statement that writes a patch checks that the row has its base.
#[derive(Debug, Default)]
pub(super) struct Bases {
    young: BTreeMap<Key, Written>,
    young_bytes: usize,
    /// These are forgotten when `young` is full.
    old: BTreeMap<Key, Written>,
}

#[derive(Debug)]
struct Written {
    version: Version,
    base: Arc<Base>,
}

impl Bases {
    /// Records that `row` was stored as a patch for `base`.
    pub(super) fn handle_write(&mut self, row: &Row, base: Arc<Base>) {
        let key = &row.key;
        let size = |base: &Base| base.size() + key.key.0.len() + 2 * size_of::<(Key, Written)>();
        if self.young_bytes + size(&base) > GENERATION_BYTES {
            self.old = mem::take(&mut self.young);
            self.young_bytes = 0;
        }
        self.young_bytes += size(&base);
        let version = row.version;
        match self.young.insert(key.clone(), Written { version, base }) {
            Some(earlier) => self.young_bytes -= size(&earlier.base),
            None => drop(self.old.remove(key)),
        }
    }

    /// Returns the base of the version before `row`, if this node has written that version.
    pub(super) fn before(&self, row: &Row) -> Option<Arc<Base>> {
        let written = self
            .young
            .get(&row.key)
            .or_else(|| self.old.get(&row.key))?;
        if written.version.next() == row.version {
            Some(Arc::clone(&written.base))
        } else {
            None
        }
    }
}
