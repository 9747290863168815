//! Pure: `Advertise`, the address at which other nodes reach this one.

use std::net::Ipv6Addr;

use super::seed::{is_host, parse_port};

/// The address that other nodes use to connect to this node.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Advertise {
    /// A host name or an IP address, without brackets.
    pub host: String,
    /// The port, or `None` to advertise the port that the node listens on.
    pub port: Option<u16>,
}

impl Advertise {
    /// Parses `host` or `host:port`. An IPv6 address needs brackets if a port follows.
    pub(super) fn parse(text: &str) -> Option<Self> {
        if let Some(host) = plain_host(text) {
            return Some(Self { host, port: None });
        }
        let (host, port) = text.rsplit_once(':')?;
        // Without brackets, the last part of an IPv6 address is not a port.
        let host =
            plain_host(host).filter(|plain| !plain.contains(':') || host.starts_with('['))?;
        let port = Some(parse_port(port)?);
        Some(Self { host, port })
    }
}

/// The host in lower case and without the brackets of an IPv6 address. `None` if it is not valid.
pub(super) fn plain_host(host: &str) -> Option<String> {
    let plain = match host
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'))
    {
        Some(inner) => inner.parse::<Ipv6Addr>().ok().map(|_| inner)?,
        None => host,
    };
    if is_host(plain) {
        Some(plain.to_ascii_lowercase())
    } else {
        None
    }
}
