//! The network paths between hosts, which can be blocked, slow or lossy.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;

/// The delay before the first retransmission. It doubles with each further one.
pub(crate) const RETRANSMISSION: Duration = Duration::from_millis(200);

/// The range of a message's latency, in nanoseconds. The average is half a millisecond.
const DELAY: (u64, u64) = (300_000, 700_000);

/// The paths between hosts.
#[derive(Debug)]
pub(crate) struct Paths {
    /// A connection is reset if a packet is not acknowledged for this time. Nodes set this time on
    /// their sockets, because the default of the system is about a quarter of an hour.
    pub tcp_user_timeout: Duration,
    /// The share of all packets that is lost.
    pub loss: f64,
    /// The share of the packets to a host that is lost, for each host.
    pub ingress: BTreeMap<usize, f64>,
    /// The side of each host in a network partition. Hosts on different sides can't reach each
    /// other.
    sides: Vec<u8>,
    /// The blocked paths, each in one direction.
    cuts: BTreeSet<(usize, usize)>,
    /// The slow paths, each in one direction, with the additional delay.
    delays: BTreeMap<(usize, usize), Duration>,
    /// Hosts without power.
    off: BTreeSet<usize>,
}

/// The result of sending a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transmission {
    /// The message arrives after a delay.
    Arrives {
        /// The delay.
        delay: Duration,
        /// Whether the message was lost and retransmitted.
        is_resent: bool,
    },
    /// The message is lost so often that its connection is reset.
    Reset,
    /// The path is blocked.
    Blocked,
}

impl Paths {
    /// Creates paths without faults.
    pub(crate) const fn new(tcp_user_timeout: Duration) -> Self {
        Self {
            tcp_user_timeout,
            loss: 0.0,
            ingress: BTreeMap::new(),
            sides: Vec::new(),
            cuts: BTreeSet::new(),
            delays: BTreeMap::new(),
            off: BTreeSet::new(),
        }
    }

    /// Blocks the path in this direction.
    pub(crate) fn cut(&mut self, from: usize, to: usize) {
        self.cuts.insert((from, to));
    }

    /// Adds a delay to the path in this direction.
    pub(crate) fn add_delay(&mut self, from: usize, to: usize, by: Duration) {
        self.delays.insert((from, to), by);
    }

    /// Partitions the network. `sides` contains the side of each host, by its index. Hosts that are
    /// not in the list are on side 0.
    pub(crate) fn split(&mut self, sides: Vec<u8>) {
        self.sides = sides;
    }

    /// Cuts the power of a host.
    pub(crate) fn power_off(&mut self, host: usize) {
        self.off.insert(host);
    }

    /// Restores the power of a host.
    pub(crate) fn power_on(&mut self, host: usize) {
        self.off.remove(&host);
    }

    /// Repairs all paths. Hosts without power stay off.
    pub(crate) fn heal(&mut self) {
        self.loss = 0.0;
        self.ingress.clear();
        self.sides.clear();
        self.cuts.clear();
        self.delays.clear();
    }

    /// Returns what happens to a message that is sent now.
    pub(crate) fn transmit(&self, from: usize, to: usize, rng: &mut StdRng) -> Transmission {
        if self.is_blocked(from, to) {
            return Transmission::Blocked;
        }
        let loss = self.loss.max(self.ingress.get(&to).copied().unwrap_or(0.0));
        let mut is_resent = false;
        let mut delay = Duration::from_nanos(rng.random_range(DELAY.0..DELAY.1));
        if let Some(by) = self.delays.get(&(from, to)) {
            delay += *by;
        }
        if loss > 0.0 {
            let mut wait = RETRANSMISSION;
            while rng.random_bool(loss) {
                is_resent = true;
                delay += wait;
                wait *= 2;
                if delay > self.tcp_user_timeout {
                    return Transmission::Reset;
                }
            }
        }
        Transmission::Arrives { delay, is_resent }
    }

    /// Returns `true` if the path is blocked in this direction.
    pub(crate) fn is_blocked(&self, from: usize, to: usize) -> bool {
        let side = |host: usize| self.sides.get(host).copied().unwrap_or(0);
        (!self.cuts.is_empty() && self.cuts.contains(&(from, to)))
            || (!self.sides.is_empty() && side(from) != side(to))
            || (!self.off.is_empty() && (self.off.contains(&from) || self.off.contains(&to)))
    }
}
