//! Pure: `Discovery`, the seeds, their addresses, and when to try each.

use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use noex_core::sorted::{SortedMap, sort};
use noex_core::{Creation, NodeId, Peer};
use rand::RngExt;
use rand::seq::{IteratorRandom, SliceRandom};

use crate::proto::backoff::{Backoff, BackoffPolicy};

/// The maximum number of addresses of one seed that are dialled. A single address that answers is
/// enough to find all members.
pub(super) const ADDRESSES_MAX: usize = 256;

/// How long a dial to an address is postponed if too many dials are in progress, or if a session is
/// being opened through another address.
const POSTPONE_DELAY: Duration = Duration::from_millis(200);

/// The first delay before a node that has reached itself at an address tries that address again.
const SELF_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The seeds and their addresses. They are tried for as long as the node runs.
#[derive(Debug)]
pub(super) struct Discovery {
    seeds: Vec<Seed>,
    addresses: SortedMap<SocketAddr, Address>,
    interval: Duration,
    policy: BackoffPolicy,
}

#[derive(Debug)]
struct Seed {
    name: Option<String>,
    backoff: Backoff,
    resolve_at: Option<Instant>,
    is_name_mismatch_reported: bool,
}

/// An address of a seed.
#[derive(Debug)]
pub(super) struct Address {
    seed: usize,
    backoff: Backoff,
    /// The back-off between dials that this node answers itself.
    self_backoff: Backoff,
    dial_at: Option<Instant>,
    found: Option<Peer>,
    /// Whether a node answered, but was not asked for a session yet.
    is_postponed: bool,
    /// Whether the next dial waits until the seed has been resolved again.
    is_in_doubt: bool,
}

impl Discovery {
    /// Creates the seeds. `names` has the expected node name of each. They are resolved at once,
    /// then every `interval`.
    pub(super) fn new(
        names: Vec<Option<String>>,
        interval: Duration,
        policy: BackoffPolicy,
        now: Instant,
    ) -> Self {
        let seed = |name| Seed {
            name,
            backoff: Backoff::new(policy),
            resolve_at: Some(now),
            is_name_mismatch_reported: false,
        };
        let seeds = names.into_iter().map(seed).collect();
        Self {
            seeds,
            addresses: SortedMap::new(),
            interval,
            policy,
        }
    }

    /// Takes the seeds that are due. They are not due again until [`resolved`](Self::resolved) is
    /// called.
    pub(super) fn take_due_seeds(&mut self, now: Instant) -> Vec<usize> {
        let mut due = Vec::new();
        let seeds = self.seeds.iter_mut().enumerate();
        for (index, seed) in seeds {
            if seed.resolve_at.take_if(|at| *at <= now).is_some() {
                due.push(index);
            }
        }
        due
    }

    /// Takes at most `room` addresses that are due. They are not due again until the dial has
    /// ended.
    pub(super) fn take_due_addresses(&mut self, now: Instant, room: usize) -> Vec<SocketAddr> {
        let mut due: Vec<SocketAddr> = Vec::new();
        for (at, address) in &mut self.addresses {
            if address.dial_at.is_none_or(|dial_at| dial_at > now) {
                continue;
            }
            if due.len() < room {
                address.dial_at = None;
                due.push(*at);
            } else {
                address.dial_at = Some(now + POSTPONE_DELAY);
            }
        }
        due
    }

    /// Takes a random address at which a node that `is_up` has answered, and that may lead to other
    /// nodes too. It is not due again until the dial has ended.
    pub(super) fn take_redial(
        &mut self,
        is_up: impl Fn(&Peer) -> bool,
        rng: &mut impl RngExt,
    ) -> Option<SocketAddr> {
        let candidates = self.addresses.iter_mut().filter(|(at, address)| {
            let may_be_shared = |found: &Peer| is_up(found) && !is_advertised(&found.id, **at);
            address.dial_at.is_some() && address.found.as_ref().is_some_and(may_be_shared)
        });
        let (at, address) = candidates.choose(rng)?;
        address.dial_at = None;
        Some(*at)
    }

    /// Updates the addresses of a seed: new ones are added, and missing ones are removed. If
    /// `found` is empty, the seed could not be resolved, and its addresses are kept. In both cases
    /// it is resolved again later.
    pub(super) fn resolved(
        &mut self,
        seed: usize,
        found: &[SocketAddr],
        now: Instant,
        rng: &mut impl RngExt,
    ) {
        let policy = self.policy;
        let Some(entry) = self.seeds.get_mut(seed) else {
            return;
        };
        for address in self.addresses.values_mut() {
            if address.seed == seed && address.is_in_doubt {
                address.is_in_doubt = false;
                address.dial_at = Some(now);
            }
        }
        if found.is_empty() {
            let delay = entry.backoff.next_delay(rng).min(self.interval);
            entry.resolve_at = Some(now + delay);
            return;
        }

        entry.backoff.reset();
        // Add jitter, so that nodes that started together do not always resolve at the same time.
        let interval = self.interval.mul_f64(rng.random_range(0.9..=1.0));
        entry.resolve_at = Some(now + interval);

        self.addresses
            .retain(|at, address| address.seed != seed || found.contains(at));
        let known = self.addresses.values().filter(|known| known.seed == seed);
        let room = ADDRESSES_MAX.saturating_sub(known.count());
        let is_new = |at: &&SocketAddr| !self.addresses.contains_key(at);
        let mut new: Vec<SocketAddr> = found.iter().filter(is_new).copied().collect();
        sort(&mut new);
        new.dedup();
        if new.len() > room {
            // Keep a random subset of the addresses. Nodes that keep different subsets still find
            // each other.
            new.shuffle(rng);
            new.truncate(room);
        }

        let address = |at| {
            let backoff = Backoff::new(policy);
            let address = Address {
                seed,
                backoff,
                self_backoff: Backoff::new(BackoffPolicy {
                    base: SELF_RETRY_DELAY,
                    max: policy.max,
                    // Without jitter, a round-robin balancer could send each node to itself forever.
                    jitter: true,
                }),
                dial_at: Some(now),
                found: None,
                is_postponed: false,
                is_in_doubt: false,
            };
            (at, address)
        };
        self.addresses.extend(new.into_iter().map(address));
    }

    /// Records that `peer` answered at the address. If the peer does not have the node name that
    /// the seed expects, returns the expected name. This happens only once per seed, however many
    /// nodes have another name.
    pub(super) fn answered(&mut self, at: SocketAddr, peer: &Peer) -> Option<String> {
        let address = self.addresses.get_mut(&at)?;
        address.found = Some(peer.clone());
        let seed = self.seeds.get_mut(address.seed)?;
        let expected = seed.name.as_ref()?;
        if expected == peer.id.name() || seed.is_name_mismatch_reported {
            return None;
        }
        seed.is_name_mismatch_reported = true;
        Some(expected.clone())
    }

    /// Schedules the next dial after the longest delay, because the node at the address has a
    /// session or needs none. This also applies to an address of this node itself: if it is the
    /// shared address of a load balancer, it leads to other nodes too.
    pub(super) fn settle(&mut self, at: SocketAddr, now: Instant) {
        if let Some(address) = self.addresses.get_mut(&at) {
            address.backoff.reset();
            address.self_backoff.reset();
            address.dial_at = Some(now + self.policy.max);
            address.is_postponed = false;
        }
    }

    /// Schedules the next dial after this node has reached itself while it looks for a cluster. The
    /// dial is soon if the address may be that of a load balancer.
    pub(super) fn reached_itself(
        &mut self,
        at: SocketAddr,
        own: &NodeId,
        now: Instant,
        rng: &mut impl RngExt,
    ) {
        if is_advertised(own, at) {
            return self.settle(at, now);
        }
        if let Some(address) = self.addresses.get_mut(&at) {
            address.backoff.reset();
            address.dial_at = Some(now + address.self_backoff.next_delay(rng));
            address.is_postponed = false;
        }
    }

    /// Resolves the seed of the address at once, and dials the address again only afterwards,
    /// because the seed may no longer have it.
    pub(super) fn doubt(&mut self, at: SocketAddr, now: Instant) {
        let Some(address) = self.addresses.get_mut(&at) else {
            return;
        };
        address.dial_at = None;
        address.found = None;
        address.is_postponed = false;
        address.is_in_doubt = true;
        if let Some(seed) = self.seeds.get_mut(address.seed)
            && let Some(resolve_at) = &mut seed.resolve_at
        {
            *resolve_at = now;
        }
    }

    /// Postpones a dial to the address, because a session with the node at another address is being
    /// opened. The node at this address has already answered.
    pub(super) fn postpone(&mut self, at: SocketAddr, now: Instant) {
        if let Some(address) = self.addresses.get_mut(&at) {
            address.dial_at = Some(now + POSTPONE_DELAY);
            address.is_postponed = true;
        }
    }

    /// Extends the delay of the [postponed](Self::postpone) addresses that are due, because the
    /// session with the node at another address is still being opened.
    pub(super) fn extend_postponed(&mut self, now: Instant) {
        let due = self
            .addresses
            .values_mut()
            .filter(|address| address.is_postponed)
            .filter_map(|address| address.dial_at.as_mut());
        for dial_at in due.filter(|dial_at| **dial_at <= now) {
            *dial_at = now + POSTPONE_DELAY;
        }
    }

    /// Records that the dial failed.
    pub(super) fn failed(&mut self, at: SocketAddr, now: Instant, rng: &mut impl RngExt) {
        if let Some(address) = self.addresses.get_mut(&at) {
            address.dial_at = Some(now + address.backoff.next_delay(rng));
            address.is_postponed = false;
        }
    }

    /// Schedules dials to the addresses of a member that went down, to find the node again after a
    /// restart.
    pub(super) fn lost(&mut self, creation: Creation, now: Instant, rng: &mut impl RngExt) {
        let is_there = |address: &&mut Address| {
            address
                .found
                .as_ref()
                .is_some_and(|found| found.creation == creation)
        };
        for address in self.addresses.values_mut().filter(is_there) {
            if address.dial_at.is_some() {
                address.dial_at = Some(now + address.backoff.next_delay(rng));
            }
        }
    }

    /// The node that last answered at the address.
    pub(super) fn found_at(&self, at: SocketAddr) -> Option<&Peer> {
        self.addresses.get(&at)?.found.as_ref()
    }

    /// The nodes that have answered at postponed addresses.
    pub(super) fn postponed(&self) -> impl Iterator<Item = &Peer> {
        self.addresses
            .values()
            .filter(|address| address.is_postponed)
            .filter_map(|address| address.found.as_ref())
    }

    /// When the next seed or address is due.
    pub(super) fn timeout(&self) -> Option<Instant> {
        let seeds = self.seeds.iter().filter_map(|seed| seed.resolve_at);
        seeds
            .chain(
                self.addresses
                    .values()
                    .filter_map(|address| address.dial_at),
            )
            .min()
    }
}

/// Whether `at` is the address that the node advertises, so that it leads to no other node. This is
/// unknown, and `false`, if the node advertises a host name.
fn is_advertised(node: &NodeId, at: SocketAddr) -> bool {
    let is_host = |ip: IpAddr| ip.to_canonical() == at.ip().to_canonical();
    node.port() == at.port() && node.host().parse().is_ok_and(is_host)
}

/// Whether the node that answered at `at` advertises another IP address, as it does behind a load
/// balancer.
pub(super) fn is_forwarded(at: SocketAddr, node: &NodeId) -> bool {
    let is_other = |ip: IpAddr| ip.to_canonical() != at.ip().to_canonical();
    node.host().parse().is_ok_and(is_other)
}

#[cfg(test)]
mod tests {
    use rand::{SeedableRng, rngs::StdRng};

    use super::*;

    const INTERVAL: Duration = Duration::from_secs(10);

    const POLICY: BackoffPolicy = BackoffPolicy {
        base: Duration::from_secs(1),
        max: Duration::from_secs(30),
        jitter: false,
    };

    fn at(port: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], port))
    }

    fn now() -> Instant {
        tokio::time::Instant::now().into_std()
    }

    fn rng() -> StdRng {
        StdRng::seed_from_u64(1)
    }

    /// Returns a `Discovery` with one seed, which is being resolved.
    fn resolving(now: Instant) -> Discovery {
        let mut discovery = Discovery::new(vec![None], INTERVAL, POLICY, now);
        assert_eq!(discovery.take_due_seeds(now), [0]);
        assert_eq!(discovery.timeout(), None);
        discovery
    }

    #[test]
    fn contract_c03_a_seed_is_resolved_again_and_what_appears_there_is_dialled() {
        let start = now();
        let mut rng = rng();
        let mut discovery = resolving(start);
        discovery.resolved(0, &[at(1)], start, &mut rng);
        assert_eq!(discovery.take_due_addresses(start, 9), [at(1)]);
        let again = discovery.timeout().unwrap();
        assert!(again >= start + INTERVAL.mul_f64(0.9) && again <= start + INTERVAL);
        assert_eq!(discovery.take_due_seeds(again), [0]);
        discovery.resolved(0, &[at(1), at(2), at(2)], again, &mut rng);
        assert_eq!(discovery.take_due_addresses(again, 9), [at(2)]);
        assert!(discovery.timeout().unwrap() > again);
    }

    #[test]
    fn an_address_that_disappears_from_a_seed_is_not_dialled_again() {
        let start = now();
        let mut rng = rng();
        let mut discovery = resolving(start);
        discovery.resolved(0, &[at(1), at(2)], start, &mut rng);
        discovery.resolved(0, &[at(2)], start, &mut rng);
        assert_eq!(discovery.take_due_addresses(start, 9), [at(2)]);
        discovery.failed(at(1), start, &mut rng);
        let late = start + POLICY.max;
        assert_eq!(discovery.take_due_addresses(late, 9), []);
    }

    #[test]
    fn a_seed_without_a_result_keeps_its_addresses_and_is_resolved_again_within_the_interval() {
        let start = now();
        let mut rng = rng();
        let mut discovery = resolving(start);
        discovery.resolved(0, &[at(1)], start, &mut rng);
        let mut delays = Vec::new();
        for _ in 0..6 {
            discovery.resolved(0, &[], start, &mut rng);
            let due = discovery.seeds[0].resolve_at.unwrap();
            delays.push((due - start).as_secs());
        }
        assert_eq!(delays, [1, 2, 4, 8, 10, 10]);
        assert_eq!(discovery.take_due_addresses(start, 9), [at(1)]);
    }

    #[test]
    fn dials_over_the_limit_are_due_again_soon() {
        let start = now();
        let mut rng = rng();
        let mut discovery = resolving(start);
        discovery.resolved(0, &[at(1), at(2), at(3)], start, &mut rng);
        assert_eq!(discovery.take_due_addresses(start, 2), [at(1), at(2)]);
        assert_eq!(discovery.timeout(), Some(start + POSTPONE_DELAY));
        let soon = start + POSTPONE_DELAY;
        assert_eq!(discovery.take_due_addresses(soon, 2), [at(3)]);
    }

    #[test]
    fn a_seed_with_very_many_addresses_always_leads_to_the_same_part_of_them() {
        let start = now();
        let mut rng = rng();
        let mut discovery = resolving(start);
        let all: Vec<SocketAddr> = (1..=2_000).map(at).collect();
        discovery.resolved(0, &all, start, &mut rng);
        let chosen: Vec<SocketAddr> = discovery.addresses.keys().copied().collect();
        assert_eq!(chosen.len(), ADDRESSES_MAX);
        assert_ne!(chosen, all[..ADDRESSES_MAX]);
        discovery.resolved(0, &all, start, &mut rng);
        assert!(discovery.addresses.keys().eq(&chosen));
        let some = &chosen[..100];
        discovery.resolved(0, some, start, &mut rng);
        assert!(discovery.addresses.keys().eq(some));
    }

    #[test]
    fn contract_c02_another_name_at_the_address_of_a_seed_is_reported_once() {
        let start = now();
        let mut rng = rng();
        let names = vec![Some("seed".to_owned())];
        let mut discovery = Discovery::new(names, INTERVAL, POLICY, start);
        discovery.resolved(0, &[at(1), at(2), at(3)], start, &mut rng);
        let peer = |name, port| {
            let id = NodeId::new(name, "127.0.0.1", port).unwrap();
            Peer::new(id, Creation::from_bits(u64::from(port)))
        };
        assert_eq!(discovery.answered(at(1), &peer("seed", 1)), None);
        let expected = Some("seed".to_owned());
        assert_eq!(discovery.answered(at(2), &peer("other", 2)), expected);
        assert_eq!(discovery.answered(at(2), &peer("other", 2)), None);
        assert_eq!(discovery.answered(at(3), &peer("third", 3)), None);
        assert_eq!(discovery.found_at(at(3)), Some(&peer("third", 3)));
    }

    #[test]
    fn contract_c08_an_address_that_does_not_answer_is_dialled_for_ever() {
        let mut time = now();
        let mut rng = rng();
        let mut discovery = resolving(time);
        discovery.resolved(0, &[at(1)], time, &mut rng);
        for attempt in 0..100 {
            assert_eq!(discovery.take_due_addresses(time, 9), [at(1)], "{attempt}");
            discovery.failed(at(1), time, &mut rng);
            time += POLICY.max;
        }
    }
}
