//! Pure: `Failures`, the recent handshake failures of each network, and the delay that follows from
//! them.

use std::time::{Duration, Instant};

use noex_core::sorted::SortedMap;

use super::network::Network;

/// How long a failure is remembered.
const MEMORY: Duration = Duration::from_mins(1);

/// The number of failed handshakes that a network may have before its connections are delayed. A
/// member with several secrets tries one after the other, so some of its handshakes fail.
const UNDELAYED_FAILURES_MAX: u32 = 8;

/// The delay before the node reads from a new connection, if its network has more than
/// [`UNDELAYED_FAILURES_MAX`] failures. It limits the network to four times
/// [`PENDING_HANDSHAKES_MAX`](super::pending_handshakes::PENDING_HANDSHAKES_MAX) answers per
/// second, but is short enough that a real member in the same network can still connect.
const DELAY: Duration = Duration::from_millis(250);

/// The maximum number of networks that are remembered. Beyond that, the network with the oldest
/// last failure is forgotten.
const NETWORKS_MAX: usize = 1_024;

/// The recent handshake failures of each network.
#[derive(Debug, Default)]
pub(crate) struct Failures {
    networks: SortedMap<Network, Failed>,
}

#[derive(Debug, Clone, Copy)]
struct Failed {
    count: u32,
    /// The time of the last failure.
    at: Instant,
    /// Whether a handshake from this network has succeeded since the last failure.
    has_recovered: bool,
}

impl Failures {
    /// Records a failed handshake from this network.
    pub(crate) fn failed(&mut self, network: Network, now: Instant) {
        self.networks.retain(|_, failed| !failed.is_old(now));
        if !self.networks.contains_key(&network) && self.networks.len() >= NETWORKS_MAX {
            self.forget_oldest();
        }
        let before = self.networks.get(&network).map_or(0, |failed| failed.count);
        let failed = Failed {
            count: before.saturating_add(1),
            at: now,
            has_recovered: false,
        };
        self.networks.insert(network, failed);
    }

    /// Records a successful handshake from this network, and clears its failures: they most likely
    /// came from the same node, which tried its other secrets first.
    pub(crate) fn succeeded(&mut self, network: Network) {
        if let Some(failed) = self.networks.get_mut(&network) {
            failed.count = 0;
            failed.has_recovered = true;
        }
    }

    /// Whether a handshake from this network has succeeded since its last failure.
    pub(crate) fn has_recovered(&self, network: Network) -> bool {
        let failed = self.networks.get(&network);
        failed.is_some_and(|failed| failed.has_recovered)
    }

    /// The delay before the node reads from a new connection of this network.
    pub(crate) fn delay(&self, network: Network, now: Instant) -> Duration {
        match self.networks.get(&network) {
            Some(failed) if failed.count > UNDELAYED_FAILURES_MAX && !failed.is_old(now) => DELAY,
            Some(_) | None => Duration::ZERO,
        }
    }

    fn forget_oldest(&mut self) {
        let oldest = self.networks.iter().min_by_key(|(_, failed)| failed.at);
        if let Some((&oldest, _)) = oldest {
            self.networks.remove(&oldest);
        }
    }
}

impl Failed {
    fn is_old(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.at) >= MEMORY
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    fn network(number: u16) -> Network {
        let [high, low] = number.to_be_bytes();
        IpAddr::from([10, 0, high, low]).into()
    }

    #[test]
    fn frequent_failures_cause_a_delay_until_a_long_time_without_one() {
        let mut failures = Failures::default();
        let now = tokio::time::Instant::now().into_std();
        for _ in 0..UNDELAYED_FAILURES_MAX {
            failures.failed(network(1), now);
        }
        assert_eq!(failures.delay(network(1), now), Duration::ZERO);
        failures.failed(network(1), now);
        assert_eq!(failures.delay(network(1), now), DELAY);
        assert_eq!(failures.delay(network(2), now), Duration::ZERO);
        assert_eq!(failures.delay(network(1), now + MEMORY), Duration::ZERO);
    }

    #[test]
    fn a_success_after_failures_ends_the_delay_until_the_next_failure() {
        let mut failures = Failures::default();
        let now = tokio::time::Instant::now().into_std();
        failures.succeeded(network(1));
        assert!(!failures.has_recovered(network(1)));
        for _ in 0..=UNDELAYED_FAILURES_MAX {
            failures.failed(network(1), now);
        }
        assert!(!failures.has_recovered(network(1)));
        failures.succeeded(network(1));
        assert!(failures.has_recovered(network(1)));
        assert_eq!(failures.delay(network(1), now), Duration::ZERO);
        failures.failed(network(1), now);
        assert!(!failures.has_recovered(network(1)));
    }

    #[test]
    fn the_number_of_remembered_networks_is_limited() {
        let mut failures = Failures::default();
        let now = tokio::time::Instant::now().into_std();
        for number in 0..u16::try_from(2 * NETWORKS_MAX).unwrap() {
            let later = now + Duration::from_millis(number.into());
            failures.failed(network(number), later);
        }
        assert_eq!(failures.networks.len(), NETWORKS_MAX);
        assert!(!failures.networks.contains_key(&network(0)));
        failures.failed(network(1), now + 2 * MEMORY);
        assert_eq!(failures.networks.len(), 1);
    }
}
