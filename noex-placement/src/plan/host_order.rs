//! Pure: which host should run an item. A host is the distributed supervisor of one node, and an
//! item is the cluster-wide name of one of its children.

use noex_core::sorted::SortedMap;
use noex_core::{Creation, NodeId};

/// The hash of an item's name or of a node's id, used for rendezvous hashing. All nodes compute the
/// same value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Seed(u64);

impl Seed {
    /// Returns the seed of an item.
    pub(crate) fn of_item(item: &str) -> Self {
        Self::of_text(item)
    }

    /// Returns the seed of a node. It depends only on the node's id, so a node that is restarted
    /// gets the same items again.
    pub(crate) fn of_node(id: &NodeId) -> Self {
        Self::of_text(&id.to_string())
    }

    /// Returns the FNV-1a hash of `text`.
    fn of_text(text: &str) -> Self {
        let hash = text.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        Self(hash)
    }

    /// Returns the weight of a host for this item. The host with the highest weight is the first
    /// choice for the item (rendezvous hashing), so if a host goes down, only its own items move.
    pub(crate) const fn weight(self, host: Self) -> u64 {
        // The finalizer of SplitMix64, in which each input bit affects all output bits.
        let bits = self.0 ^ host.0.rotate_left(32);
        let bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        bits ^ (bits >> 31)
    }
}

/// How many items each host has.
#[derive(Debug, Clone)]
pub(crate) struct Loads(SortedMap<Creation, usize>);

impl Loads {
    pub(crate) fn new(loads: impl Iterator<Item = (Creation, usize)>) -> Self {
        Self(loads.collect())
    }

    pub(crate) fn add(&mut self, host: Creation) {
        if let Some(load) = self.0.get_mut(&host) {
            *load += 1;
        }
    }

    pub(crate) fn remove(&mut self, host: Creation) {
        if let Some(load) = self.0.get_mut(&host) {
            *load = load.saturating_sub(1);
        }
    }

    pub(crate) fn of(&self, host: Creation) -> usize {
        self.0.get(&host).copied().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_are_spread_evenly_and_stay_when_another_host_goes() {
        let host = |number: u32| NodeId::new(&format!("n{number}"), "localhost", 1).unwrap();
        let hosts: Vec<Seed> = (0..5).map(|number| Seed::of_node(&host(number))).collect();
        let first = |item: usize, hosts: &[Seed]| {
            let item = Seed::of_item(&format!("workers/{item}"));
            let first = (0..hosts.len()).max_by_key(|host| item.weight(hosts[*host]));
            first.unwrap()
        };
        let mut counts = [0; 5];
        for item in 0..5_000 {
            let place = first(item, &hosts);
            counts[place] += 1;
            if place < 4 {
                assert_eq!(first(item, &hosts[..4]), place);
            }
        }
        assert!(
            counts.iter().all(|count| (900..1_100).contains(count)),
            "{counts:?}"
        );
    }
}
