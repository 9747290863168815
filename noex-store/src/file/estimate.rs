//! `Estimate`: adds up the size that a compacted file would have, in small steps.
//!
//! The size of the old file says too little, because most of it can be unused.

use std::ops::Bound::{Excluded, Unbounded};

use redb::{Error, ReadableTable};

use super::checksums::PAGE_SIZE;
use super::tables::STATES;
use super::view::View;

/// A step ends after this many rows or bytes. Requests wait for it.
const STEP_ROWS: usize = 8_192;
const STEP_BYTES: u64 = 8 << 20;

/// The bytes that redb adds to a leaf, to each row in it, and to its key in the page above.
const LEAF_OVERHEAD: u64 = 4;
const ROW_OVERHEAD: u64 = 8;
const BRANCH_OVERHEAD: u64 = 28;

/// The size of the numbers and lengths in a state, and in an entry of the index of alarms.
const STATE_FIELDS: usize = 38;
const ALARM_FIELDS: usize = 16;

#[derive(Default)]
pub(super) struct Estimate {
    /// The kind and the key of the last state that was counted.
    last_state: Option<(Vec<u8>, Vec<u8>)>,
    /// The name of the last auxiliary row. No row has the empty name.
    last_auxiliary: Vec<u8>,
    /// The bytes that are left in the current leaf.
    left_in_leaf: u64,
    bytes: u64,
}

impl Estimate {
    /// Counts some more rows. Returns `true` if all are counted.
    pub(super) fn step(&mut self, view: &View) -> Result<bool, Error> {
        Ok(self.add_states(view)? && self.add_auxiliary(view)?)
    }

    pub(super) const fn bytes(&self) -> u64 {
        self.bytes
    }

    fn add_states(&mut self, view: &View) -> Result<bool, Error> {
        let states = view.transaction.open_table(STATES)?;
        let after = self.last_state.clone();
        let start = match &after {
            Some((kind, key)) => Excluded((&kind[..], &key[..])),
            None => Unbounded,
        };
        let limit = self.bytes + STEP_BYTES;
        for (count, entry) in states.range((start, Unbounded))?.enumerate() {
            if count == STEP_ROWS || self.bytes >= limit {
                return Ok(false);
            }
            let (name, state) = entry?;
            let (kind, key) = name.value();
            let (_, _, _, due, data, _) = state.value();
            self.add_row(kind.len() + key.len(), STATE_FIELDS + data.len());
            if due.is_some() {
                // Alarms are not copied in their order, so their pages can be half empty.
                self.bytes += 2 * (kind.len() + key.len() + ALARM_FIELDS) as u64;
            }
            self.last_state = Some((kind.into(), key.into()));
        }
        Ok(true)
    }

    fn add_auxiliary(&mut self, view: &View) -> Result<bool, Error> {
        let Some(rows) = view.auxiliary()?.into_table() else {
            return Ok(true);
        };
        let after = self.last_auxiliary.clone();
        let limit = self.bytes + STEP_BYTES;
        for (count, row) in rows.range((Excluded(&*after), Unbounded))?.enumerate() {
            if count == STEP_ROWS || self.bytes >= limit {
                return Ok(false);
            }
            let (name, value) = row?;
            self.add_row(name.value().len(), value.value().len());
            name.value().clone_into(&mut self.last_auxiliary);
        }
        Ok(true)
    }

    /// redb fills one leaf after the other. A large row has its own, whose size is a power of two.
    fn add_row(&mut self, name_size: usize, value_size: usize) {
        let size = (name_size + value_size) as u64 + ROW_OVERHEAD;
        if size <= self.left_in_leaf {
            self.left_in_leaf -= size;
            return;
        }
        let leaf = size + LEAF_OVERHEAD;
        self.left_in_leaf = PAGE_SIZE.saturating_sub(leaf);
        self.bytes += leaf.next_power_of_two().max(PAGE_SIZE);
        // The pages above the leaves are half empty.
        self.bytes += 2 * (name_size as u64 + BRANCH_OVERHEAD);
    }
}
