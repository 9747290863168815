//! `Tally`: what some clients have seen.

use std::collections::BTreeMap;
use std::iter::Sum;

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Tally {
    /// The total length of their current lists of people.
    pub people: usize,
    pub lines: usize,
    /// Lines that did not directly follow the previous line or snapshot.
    pub gaps: usize,
    /// New snapshots of a room that has stayed on its node.
    pub needless_snapshots: usize,
    /// The other new snapshots, by the creation of the node that the room has left.
    pub snapshots: BTreeMap<u64, usize>,
}

impl Tally {
    pub fn snapshots_after_leaving(&self, host: u64) -> usize {
        self.snapshots.get(&host).copied().unwrap_or(0)
    }

    pub fn snapshots_from_new_hosts(&self) -> usize {
        self.snapshots.values().sum()
    }
}

impl Sum for Tally {
    fn sum<I: Iterator<Item = Self>>(parts: I) -> Self {
        let mut total = Self::default();
        for part in parts {
            total.people += part.people;
            total.lines += part.lines;
            total.gaps += part.gaps;
            total.needless_snapshots += part.needless_snapshots;
            for (host, count) in part.snapshots {
                *total.snapshots.entry(host).or_default() += count;
            }
        }
        total
    }
}
