//! Pure: `PendingHandshakes`, the connections that have not authenticated yet.

use std::cmp::Reverse;

use noex_core::sorted::{SortedMap, SortedSet};

use super::network::Network;

/// The maximum number of connections that can be unauthenticated at a time. Each costs a socket and
/// 2 KiB.
pub(crate) const PENDING_HANDSHAKES_MAX: usize = 256;

/// Identifies a pending handshake. Later ones have greater numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HandshakeId(u64);

/// The connections that have not authenticated yet.
///
/// A new connection is always admitted. If there are too many, the network with the most pending
/// handshakes loses its oldest one. So a network that floods the node displaces its own
/// connections, and a handshake that finishes quickly is not affected.
#[derive(Debug, Default)]
pub(crate) struct PendingHandshakes {
    by_network: SortedMap<Network, SortedSet<HandshakeId>>,
    count: usize,
    last: u64,
}

impl PendingHandshakes {
    /// Adds a handshake from this network. Also returns the handshake that it displaces, if any.
    pub(crate) fn admit(&mut self, network: Network) -> (HandshakeId, Option<HandshakeId>) {
        self.last += 1;
        let handshake = HandshakeId(self.last);
        self.by_network
            .entry(network)
            .or_default()
            .insert(handshake);
        self.count += 1;
        let displaced = if self.count > PENDING_HANDSHAKES_MAX {
            self.displace()
        } else {
            None
        };
        (handshake, displaced)
    }

    /// Removes a handshake that succeeded or ended. Does nothing if it was displaced before.
    pub(crate) fn leave(&mut self, network: Network, handshake: HandshakeId) {
        let Some(pending) = self.by_network.get_mut(&network) else {
            return;
        };
        if pending.remove(&handshake) {
            self.count -= 1;
        }
        if pending.is_empty() {
            self.by_network.remove(&network);
        }
    }

    fn displace(&mut self) -> Option<HandshakeId> {
        let most_and_oldest = |(_, pending): &(&Network, &SortedSet<HandshakeId>)| {
            (pending.len(), Reverse(pending.first().copied()))
        };
        let (&network, pending) = self.by_network.iter().max_by_key(most_and_oldest)?;
        let oldest = *pending.first()?;
        self.leave(network, oldest);
        Some(oldest)
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    fn network(number: u8) -> Network {
        IpAddr::from([10, 0, 0, number]).into()
    }

    #[test]
    fn a_network_that_floods_the_node_displaces_its_own_connections() {
        let flood = network(1);
        let quiet = network(2);
        let mut pending = PendingHandshakes::default();
        let (first, none) = pending.admit(quiet);
        assert_eq!(none, None);
        let flooding: Vec<HandshakeId> = (1..PENDING_HANDSHAKES_MAX)
            .map(|_| pending.admit(flood).0)
            .collect();
        for oldest in &flooding {
            assert_eq!(pending.admit(flood).1, Some(*oldest));
        }
        assert_eq!(pending.count, PENDING_HANDSHAKES_MAX);
        pending.leave(quiet, first);
        assert_eq!(pending.admit(quiet).1, None);
    }

    #[test]
    fn networks_that_fill_the_node_together_still_leave_room_for_another() {
        let mut pending = PendingHandshakes::default();
        for number in 0..u8::MAX {
            pending.admit(network(number));
            pending.admit(network(number % 8));
        }
        assert_eq!(pending.count, PENDING_HANDSHAKES_MAX);
        let (late, displaced) = pending.admit(network(u8::MAX));
        assert!(displaced.is_some_and(|displaced| displaced < late));
        let of_late = pending.by_network.get(&network(u8::MAX)).unwrap();
        assert_eq!(of_late.len(), 1);
    }

    #[test]
    fn among_equal_networks_the_oldest_handshake_is_displaced() {
        let mut pending = PendingHandshakes::default();
        for low in 0..=u16::try_from(PENDING_HANDSHAKES_MAX).unwrap() {
            let [high, low] = low.to_be_bytes();
            let network = IpAddr::from([10, 1, high, low]).into();
            let (_, displaced) = pending.admit(network);
            let is_full = usize::from(u16::from_be_bytes([high, low])) == PENDING_HANDSHAKES_MAX;
            assert_eq!(displaced, if is_full { Some(HandshakeId(1)) } else { None });
        }
    }

    #[test]
    fn a_network_that_has_left_is_not_remembered() {
        let mut pending = PendingHandshakes::default();
        let (handshake, _) = pending.admit(network(1));
        for _twice in 0..2 {
            pending.leave(network(1), handshake);
            assert_eq!((pending.count, pending.by_network.len()), (0, 0));
        }
    }
}
