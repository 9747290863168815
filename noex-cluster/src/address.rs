//! The address that a node listens on, and the one at which other nodes reach it.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpListener};
use std::{fs, io};

use noex_core::{NodeIdError, report};
use socket2::SockRef;
use thiserror::Error;

use crate::config::{ClusterConfig, ConfigError, ValidConfig};
use crate::listener;
use crate::seed_routes::{SeedRoutes, hears_ipv6, only_source, source_of};

/// The file in which the operating system looks up host names before it asks a name server.
const HOSTS: &str = "/etc/hosts";

/// Validates `config` for this machine.
pub(crate) fn validate(config: ClusterConfig) -> Result<ValidConfig, ConfigError> {
    let is_own = |address: Ipv6Addr| source_of(address.into()) == Some(address.into());
    config.with_own_ipv6(is_own).validate()
}

/// Binds the port of `config`, or a free one if that is in use and may change.
pub(crate) fn listen(config: &ValidConfig) -> Result<TcpListener, BindError> {
    let host = &*config.listen;
    let mut port = config.port;
    if config.may_change_port {
        match listener::bind_unshared(host, port, || default_source(host)) {
            Err(error) if listener::is_taken(&error) => {
                let address = with_port(host, port);
                noex_core::info!(address, "the default port is in use: taking a free one");
                port = 0;
            }
            bound => return bound.map_err(|source| listen_error(host, port, source)),
        }
    }
    listener::bind(host, port).map_err(|source| listen_error(host, port, source))
}

fn listen_error(host: &str, port: u16, source: io::Error) -> BindError {
    let address = with_port(host, port);
    BindError::Listen { address, source }
}

fn with_port(host: &str, port: u16) -> String {
    if host.contains(':') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

/// Warns if `host`, which the node advertises, is an IP address that can't lead to `listener`.
pub(crate) fn check_advertised(listener: &TcpListener, host: &str) {
    let (Ok(bound), Ok(advertised)) = (listener.local_addr(), host.parse::<IpAddr>()) else {
        return;
    };
    let listen = bound.ip().to_canonical();
    let advertised = advertised.to_canonical();
    let is_same_family = listen.is_ipv4() == advertised.is_ipv4();
    let is_heard = if listen.is_unspecified() {
        let hears_both = listen.is_ipv6() && matches!(SockRef::from(listener).only_v6(), Ok(false));
        is_same_family || hears_both
    } else {
        is_same_family && listen.is_loopback() == advertised.is_loopback()
    };
    if !is_heard {
        report!(
            warn, EventKind::BadSetting, %listen, %advertised,
            "the node does not listen at the address that it advertises: other nodes can only \
             dial it through a proxy; correct `listen` or `advertise`, where an IPv6 address before a \
             port needs brackets, or set `behind_proxy`"
        );
    }
}

/// Addresses that only the default routes lead to. They are reserved for documentation.
const FAR_IPV4: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
const FAR_IPV6: IpAddr = IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1));

/// Returns the local address of the default route, IPv4 first.
pub(crate) fn default_source(listen: &str) -> Option<IpAddr> {
    source_of(FAR_IPV4).or_else(|| source_of(FAR_IPV6).filter(|_| hears_ipv6(listen)))
}

/// Returns the host to advertise if `listen` is a wildcard address such as `0.0.0.0`: the DNS name
/// of the Kubernetes pod if there is one, otherwise the local address from which this machine
/// reaches the seeds, or else other machines.
pub(crate) fn own_host(listen: &str, seeds: &SeedRoutes) -> String {
    let ipv6 = source_of(FAR_IPV6);
    let found = seeds.choose(default_source(listen));
    let is_ipv6_only = found.is_none() && ipv6.is_some();
    if is_ipv6_only {
        report!(
            warn,
            EventKind::BadSetting,
            listen,
            "other machines can be reached only by IPv6, but the node listens on IPv4; set \
             `listen` to `::`"
        );
    }

    pod_host().unwrap_or_else(|| {
        let found = found.or_else(only_source);
        if found.is_none() && !is_ipv6_only {
            report!(
                warn,
                EventKind::BadSetting,
                "no route to other machines: advertising the loopback address; set `advertise` to \
                 an address of this machine that other nodes can reach"
            );
        }
        found.unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST)).to_string()
    })
}

/// The DNS name of the Kubernetes pod that this process runs in, if it has one. A pod of a
/// `StatefulSet` keeps this name when it is restarted, while its address changes, so the node keeps
/// its id.
pub(crate) fn pod_host() -> Option<String> {
    std::env::var_os("KUBERNETES_SERVICE_HOST")?;
    let hostname = std::env::var("HOSTNAME").ok()?;
    match fs::read_to_string(HOSTS) {
        Ok(hosts) => pod_name(&hosts, &hostname),
        Err(error) => {
            noex_core::debug!(%error, "{HOSTS} can't be read: advertising an IP address");
            None
        }
    }
}

/// Looks up the DNS name of the pod with this host name in `hosts`, the content of `/etc/hosts`.
/// Only pods of a headless service have one, such as
/// `shop-0.shop-headless.default.svc.cluster.local`.
pub(crate) fn pod_name(hosts: &str, hostname: &str) -> Option<String> {
    hosts.lines().find_map(|line| {
        let entry = line.split('#').next()?;
        let mut words = entry.split_whitespace();
        let address: IpAddr = words.next()?.parse().ok()?;
        let name = words.find(|name| is_below(name, hostname))?;
        // Other machines can't resolve a name that stands for a loopback address.
        if address.is_loopback() {
            None
        } else {
            Some(name.to_ascii_lowercase())
        }
    })
}

/// Whether `name` is `hostname` followed by a domain.
fn is_below(name: &str, hostname: &str) -> bool {
    name.strip_prefix(hostname)
        .and_then(|rest| rest.strip_prefix('.'))
        .is_some_and(|domain| !domain.is_empty())
}

/// An error returned when a node can't bind its port. No part of the node has been started.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum BindError {
    /// The configuration is invalid.
    #[error("{0}")]
    Config(#[from] ConfigError),
    /// Listening on the port failed.
    #[error("can't listen on {address}: {source}{}", advice(source))]
    Listen {
        /// The address and port.
        address: String,
        /// The underlying error.
        source: io::Error,
    },
    /// The node's name and advertised address don't form a valid node ID.
    #[error("{0}")]
    NodeId(#[from] NodeIdError),
}

noex_core::exit_reason_from!(BindError);

/// Returns a hint on how to fix the error, to append to its message. May be empty.
fn advice(source: &io::Error) -> &'static str {
    if source.kind() == io::ErrorKind::AddrInUse {
        "; set NOEX_PORT to a free port. If another noex node uses this port, add its address to \
         NOEX_SEEDS to join its cluster. If another program uses it, such as Erlang's epmd, put the \
         new port into the NOEX_SEEDS of the other nodes"
    } else {
        ""
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FULL: &str = "shop-0.shop-headless.default.svc.cluster.local";

    #[test]
    fn a_pod_of_a_headless_service_has_a_name() {
        let hosts = format!(
            "# Kubernetes-managed hosts file.\n127.0.0.1\tlocalhost\n::1 localhost ip6-localhost\n\
             fe00::0\tip6-localnet\n10.244.1.7\t{FULL}\tshop-0\n"
        );
        assert_eq!(pod_name(&hosts, "shop-0").as_deref(), Some(FULL));
    }

    #[test]
    fn other_hosts_have_no_pod_name() {
        for hosts in [
            "",
            "10.244.1.7\tshop-0",
            "127.0.1.1 shop-0.lan shop-0",
            "10.244.1.7 shop-01.svc shop-01",
            "10.244.1.7 shop-0.",
            "# 10.244.1.7 shop-0.svc",
            "shop-0.svc shop-0",
        ] {
            assert_eq!(pod_name(hosts, "shop-0"), None, "{hosts}");
        }
    }
}
