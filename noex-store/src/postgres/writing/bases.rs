//! Pure: `Bases`, the bases of the large states that this node has written most recently.
//!
//! A node only keeps hashes of their blocks, at most 64 MiB for all states, so that a large state
//! does not take twice its memory.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use noex_durable::backend::{Key, Row, Version};

use crate::postgres::formats::patch::Base;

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

#[cfg(test)]
mod tests {
    use std::hash::RandomState;

    use super::*;
    use crate::postgres::formats::patch::is_large;

    #[test]
    fn a_node_forgets_the_bases_that_it_has_not_used_for_longest() {
        let state = vec![0; 1 << 20];
        assert!(is_large(&state));
        let base = Arc::new(Base::new(&state, RandomState::new()).0);
        let row = |number: usize, version| {
            let key = Key {
                kind: "cart".into(),
                key: number.to_be_bytes().as_slice().into(),
            };
            Row::deleted(key, Version::new(version))
        };
        let mut bases = Bases::default();
        let too_many = (64 << 20) / base.size();
        for key in 0..too_many {
            bases.handle_write(&row(key, 1), Arc::clone(&base));
            bases.handle_write(&row(1, 1), Arc::clone(&base));
        }
        assert!(bases.before(&row(0, 2)).is_none());
        assert!(bases.before(&row(1, 2)).is_some());
        assert!(bases.before(&row(1, 3)).is_none());
    }
}
