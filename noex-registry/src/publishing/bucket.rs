//! Pure: `Bucket`, a share of all names of groups, for which a node announces that it has listeners.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// The hidden group of the nodes that have a relay. Its name sorts before all others, so a node
/// that fetches entries learns of the relay before any of its buckets.
pub(super) const RELAYS: &str = "\0";

/// Begins the name of a bucket's hidden group.
const PREFIX: &str = "\0noex.listeners:";

pub(super) const BUCKETS: u32 = 4_096;

/// A share of all names of groups. All releases must compute the same one for a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) struct Bucket(u16);

impl Bucket {
    pub(super) fn of(group: &str) -> Self {
        let hash = hash_of(group);
        Self(((hash ^ (hash >> 12)) % BUCKETS) as u16)
    }

    pub(super) fn from_hidden_group(name: &str) -> Option<Self> {
        name.strip_prefix(PREFIX)?.parse().ok().map(Self)
    }

    pub(super) fn index(self) -> usize {
        self.0.into()
    }

    pub(super) fn hidden_group(self) -> Arc<str> {
        format!("{PREFIX}{}", self.0).into()
    }
}

/// FNV-1a, with 32 bits.
pub(super) fn hash_of(group: &str) -> u32 {
    let mut hash: u32 = 0x811c_9dc5;
    for byte in group.bytes() {
        hash = (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    }
    hash
}
