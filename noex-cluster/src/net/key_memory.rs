//! `KeyMemory`: which key and which version of the handshake worked for each address.

use std::net::SocketAddr;

use noex_core::sorted::SortedMap;
use parking_lot::Mutex;

use crate::secret::{KeyMark, Keyring, LinkKey};

/// The maximum number of addresses that are remembered. For further addresses, keys and versions
/// are tried in the default order.
const ADDRESSES_MAX: usize = 4_096;

/// Remembers which key and which version of the handshake worked for each address. Nodes can differ
/// in both while secrets are rotated or nodes are upgraded.
#[derive(Debug, Default)]
pub(super) struct KeyMemory {
    keys: Mutex<SortedMap<SocketAddr, KeyMark>>,
    handshakes: Mutex<SortedMap<SocketAddr, u8>>,
}

impl KeyMemory {
    /// The keys of the keyring in the order in which to try them for this address: the one that
    /// worked last, then the others in the order of the keyring.
    pub(super) fn order(&self, address: SocketAddr, keys: &Keyring) -> Vec<LinkKey> {
        let worked = self.keys.lock().get(&address).copied();
        let (mut order, others): (Vec<LinkKey>, Vec<LinkKey>) = keys
            .iter()
            .cloned()
            .partition(|key| Some(key.mark()) == worked);
        order.extend(others);
        order
    }

    /// The version of the handshake to try first for this address. `supported` has the lowest and
    /// the highest version that this node supports.
    pub(super) fn handshake(&self, address: SocketAddr, supported: (u8, u8)) -> u8 {
        let worked = self.handshakes.lock().get(&address).copied();
        let (lowest, highest) = supported;
        worked.unwrap_or(highest).clamp(lowest, highest)
    }

    /// Records that `key` worked for this address. The current key is not stored, because it is
    /// tried first by default.
    pub(super) fn key_worked(&self, address: SocketAddr, key: &LinkKey, keys: &Keyring) {
        let usual = keys.current.mark();
        remember(&mut self.keys.lock(), address, key.mark(), usual);
    }

    /// Records that this handshake version worked for this address. The highest version is not
    /// stored, because it is tried first by default.
    pub(super) fn handshake_worked(&self, address: SocketAddr, version: u8, supported: (u8, u8)) {
        let (_, highest) = supported;
        remember(&mut self.handshakes.lock(), address, version, highest);
    }
}

fn remember<T: Copy + Eq>(
    worked: &mut SortedMap<SocketAddr, T>,
    at: SocketAddr,
    what: T,
    usual: T,
) {
    if what == usual {
        worked.remove(&at);
    } else if worked.len() < ADDRESSES_MAX {
        worked.insert(at, what);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secret::Secret;

    fn ring(secrets: &[&str]) -> Keyring {
        let secrets: Vec<Secret> = secrets.iter().map(|secret| Secret::new(*secret)).collect();
        Keyring::new("noex", secrets.first(), &secrets[1..])
    }

    #[test]
    fn contract_c12_the_key_that_worked_is_tried_first_also_when_the_ring_has_changed() {
        let memory = KeyMemory::default();
        let address = SocketAddr::from(([10, 0, 0, 1], 4369));
        let order = |keys: &Keyring| -> Vec<KeyMark> {
            let order = memory.order(address, keys);
            order.iter().map(LinkKey::mark).collect()
        };
        let [newer, new, old] = ["newer", "new", "old"].map(|secret| ring(&[secret]).current);
        let [newer_mark, new_mark, old_mark] = [&newer, &new, &old].map(LinkKey::mark);
        let before = ring(&["new", "old"]);
        assert_eq!(order(&before), [new_mark, old_mark]);
        memory.key_worked(address, &old, &before);
        assert_eq!(order(&before), [old_mark, new_mark]);
        let after = ring(&["newer", "new", "old"]);
        assert_eq!(order(&after), [old_mark, newer_mark, new_mark]);
        assert_eq!(order(&ring(&["newer", "new"])), [newer_mark, new_mark]);
        memory.key_worked(address, &newer, &after);
        assert_eq!(order(&after), [newer_mark, new_mark, old_mark]);
    }

    #[test]
    fn the_handshake_version_that_worked_is_tried_first_if_it_is_still_supported() {
        let memory = KeyMemory::default();
        let address = SocketAddr::from(([10, 0, 0, 1], 4369));
        assert_eq!(memory.handshake(address, (1, 2)), 2);
        memory.handshake_worked(address, 1, (1, 2));
        assert_eq!(memory.handshake(address, (1, 2)), 1);
        assert_eq!(memory.handshake(address, (2, 3)), 2);
        memory.handshake_worked(address, 2, (1, 2));
        assert_eq!(memory.handshake(address, (1, 2)), 2);
    }
}
