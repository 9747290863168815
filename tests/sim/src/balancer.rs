//! `Balancer`: an address that leads to another host for each connection.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use rand::RngExt;
use rand::rngs::StdRng;

/// The address of the load balancer.
pub(crate) const BALANCER: SocketAddr =
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2)), 999);

/// How a load balancer chooses the host for a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Balancing {
    /// It takes the hosts in turn.
    RoundRobin,
    /// It takes any host.
    Random,
    /// It connects each host to its partner: 0 and 1, 2 and 3, and so on. This is the worst that a
    /// random choice can do.
    Pairs,
}

/// A load balancer in front of the first hosts. It doesn't check whether their nodes are running.
#[derive(Debug)]
pub(crate) struct Balancer {
    pub balancing: Balancing,
    /// The number of hosts behind it.
    pub size: usize,
    /// The number of connections so far.
    pub connections: usize,
}

impl Balancer {
    /// Returns the host that gets a new connection from the host `from`.
    pub(crate) fn choose(&mut self, from: usize, rng: &mut StdRng) -> usize {
        self.connections += 1;
        match self.balancing {
            Balancing::RoundRobin => self.connections % self.size,
            Balancing::Random => rng.random_range(0..self.size),
            Balancing::Pairs => (from ^ 1).min(self.size - 1),
        }
    }
}
