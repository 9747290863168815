//! `SeedRoutes`: the addresses from which this machine reaches the seeds.

use std::fs::read_to_string;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use noex_core::sorted::SortedSet;
use noex_core::task::spawn_on;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::address::default_source;
use crate::config::ValidConfig;
use crate::discovery::Sources;

/// How long one lookup may delay the start of a node.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The time for the first lookup if the node may not wait for its seeds. Without it, a short
/// `join_timeout` would change the address of a node although its name server works.
const LOOKUP_TIME_MIN: Duration = Duration::from_secs(1);

/// The time between two lookups of seeds that have no addresses yet.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// The routes to those seeds that tell in which network the cluster is.
#[derive(Debug, Default)]
pub(crate) struct SeedRoutes {
    routes: Vec<SeedRoute>,
    /// Whether this machine is in several networks, and the seeds could not be looked up.
    pub(crate) is_undecided: bool,
}

#[derive(Debug, Clone, Copy)]
struct SeedRoute {
    from: IpAddr,
    to: IpAddr,
}

impl SeedRoute {
    /// Whether the seed is an address of this machine that belongs to none of its networks. Such a
    /// virtual IP is shared with other machines, or moves between them.
    fn is_virtual(self) -> bool {
        // One of these can be a broadcast address, or lie outside of a very small network.
        let mut neighbours = (1..=3_u8).map(|bits| match self.to {
            IpAddr::V4(to) => IpAddr::V4((to.to_bits() ^ u32::from(bits)).into()),
            IpAddr::V6(to) => IpAddr::V6((to.to_bits() ^ u128::from(bits)).into()),
        });
        self.from == self.to && neighbours.all(|neighbour| source_of(neighbour) != Some(self.from))
    }
}

impl SeedRoutes {
    /// Returns the routes to the seeds that are IP addresses.
    pub(crate) fn without_lookup(config: &ValidConfig) -> Self {
        let seeds = config
            .seeds
            .iter()
            .filter_map(|seed| seed.host.parse().ok());
        Self::new(seeds, &config.listen)
    }

    /// Returns the routes to all seeds that can affect the address. On a machine in several
    /// networks, this also queries the discoveries, and waits up to `patience` for a source that
    /// has no addresses yet.
    pub(crate) async fn look_up(config: &ValidConfig, patience: Duration) -> Self {
        let networks = network_count(&config.listen);
        // Without a default route, only the seeds lead to the address in the single network.
        if networks == 1 && default_source(&config.listen).is_some() {
            return Self::without_lookup(config);
        }

        let has_choice = networks > 1;
        let discoveries = if has_choice {
            config.discoveries.clone()
        } else {
            Vec::new()
        };
        let runtime = Handle::current();
        let deadline = Instant::now() + patience;
        let last_answer = deadline.max(Instant::now() + LOOKUP_TIME_MIN);
        let sources = Sources::new(
            config.seeds.clone(),
            discoveries,
            config.join_timeout,
            runtime.clone(),
        );

        loop {
            let limit = last_answer.min(Instant::now() + LOOKUP_TIMEOUT);
            // The tasks end by themselves, at their time-out.
            // A panic counts as an empty answer.
            let ask = |index| spawn_on(&runtime, timeout_at(limit, sources.query(index)));
            let mut answers = Vec::new();
            for answer in Vec::from_iter((0..sources.names().len()).map(ask)) {
                // The node logs a source that fails when it queries it again.
                answers.push(answer.await.ok().and_then(Result::ok).unwrap_or_default());
            }

            let mut found = Self::new(answers.iter().flatten().map(SocketAddr::ip), &config.listen);
            found.is_undecided =
                has_choice && found.routes.is_empty() && answers.iter().any(Vec::is_empty);
            if !found.is_undecided || Instant::now() + RETRY_DELAY > deadline {
                return found;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Uses the routes to `other_hosts`, if there is neither one to a seed nor a default route.
    pub(crate) async fn fall_back_on(
        &mut self,
        other_hosts: impl Future<Output = Vec<IpAddr>>,
        listen: &str,
    ) {
        if self.choose(default_source(listen)).is_none()
            && let Ok(hosts) = timeout(LOOKUP_TIMEOUT, other_hosts).await
        {
            self.routes = Self::new(hosts.into_iter(), listen).routes;
        }
    }

    /// Returns the address to advertise. `usual` is that of the default route, and stays if any
    /// seed is reached from it. The machine's own addresses among the seeds only count if there are
    /// no others, because its host name can stand for addresses in all its networks.
    pub(crate) fn choose(&self, usual: Option<IpAddr>) -> Option<IpAddr> {
        let has_others = self.routes.iter().any(|route| route.from != route.to);
        let routes = self
            .routes
            .iter()
            .filter(|route| !has_others || route.from != route.to);
        // The order of the answers of a name server varies, and must not decide.
        let best = routes
            .map(|route| route.from)
            .min_by_key(|from| (Some(*from) != usual, *from));
        best.or(usual)
    }

    fn new(seeds: impl Iterator<Item = IpAddr>, listen: &str) -> Self {
        let mut routes = Vec::new();
        for to in seeds {
            let to = to.to_canonical();
            if to.is_ipv6() && !hears_ipv6(listen) {
                continue;
            }
            let Some(from) = source_of(to) else {
                continue;
            };
            let route = SeedRoute { from, to };
            if is_routable(from) && !route.is_virtual() {
                routes.push(route);
            }
        }
        Self {
            routes,
            is_undecided: false,
        }
    }
}

/// Returns the local address from which this machine reaches `other`. When a UDP socket is
/// connected, the operating system selects this address without sending any packet.
pub(crate) fn source_of(other: IpAddr) -> Option<IpAddr> {
    let any: IpAddr = match other {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((other, 9)).ok()?;
    let address = socket.local_addr().ok()?.ip();
    if address.is_unspecified() {
        None
    } else {
        Some(address)
    }
}

/// Returns the local address of all IPv4 routes, if they have the same one. Only works on Linux.
pub(crate) fn only_source() -> Option<IpAddr> {
    let table = read_to_string("/proc/net/route").ok()?;
    let mut sources = SortedSet::new();
    for line in table.lines().skip(1) {
        let destination = u32::from_str_radix(line.split_whitespace().nth(1)?, 16).ok()?;
        // The first address of a network can count as a broadcast address.
        let host = Ipv4Addr::from_bits(u32::from_be(destination) | 1);
        sources.extend(source_of(host.into()).filter(|source| is_routable(*source)));
    }
    if sources.len() == 1 {
        sources.pop_first()
    } else {
        None
    }
}

/// Whether a node that listens on this wildcard address accepts IPv6.
pub(crate) fn hears_ipv6(listen: &str) -> bool {
    listen.parse::<Ipv4Addr>().is_err()
}

/// Whether other machines can dial the address. A link-local one needs the name of an interface.
const fn is_routable(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => !address.is_loopback(),
        IpAddr::V6(address) => !address.is_loopback() && !address.is_unicast_link_local(),
    }
}

/// Estimates how many addresses a node could advertise. Returns 0 on systems other than Linux.
fn network_count(listen: &str) -> usize {
    let read = |file| read_to_string(format!("/proc/net/{file}")).unwrap_or_default();
    let mut count = ipv4_networks(&read("route"));
    if hears_ipv6(listen) {
        count += global_ipv6_addresses(&read("if_inet6"));
    }
    count
}

/// Counts the networks that need no gateway in the text of `/proc/net/route`. Any route means that
/// there is at least one.
fn ipv4_networks(table: &str) -> usize {
    let gateways = || {
        table
            .lines()
            .skip(1)
            .map(|line| line.split_whitespace().nth(2))
    };
    let direct = gateways()
        .filter(|gateway| *gateway == Some("00000000"))
        .count();
    direct.max(gateways().take(1).count())
}

/// Counts the addresses with global scope in the text of `/proc/net/if_inet6`.
fn global_ipv6_addresses(table: &str) -> usize {
    table
        .lines()
        .map(|line| line.split_whitespace().nth(3))
        .filter(|scope| *scope == Some("00"))
        .count()
}
