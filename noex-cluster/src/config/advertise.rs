//! Pure: `Advertise`, the address at which other nodes reach this one.

use std::net::{IpAddr, Ipv6Addr};

use super::ClusterConfig;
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
    /// Parses `host` or `host:port`. Text that is an IPv6 address as a whole has no port.
    pub(super) fn parse(text: &str) -> Option<Self> {
        if let Some(host) = plain_host(text) {
            return Some(Self { host, port: None });
        }
        let (host, port) = text.rsplit_once(':')?;
        Some(Self {
            host: plain_host(host)?,
            port: Some(parse_port(port)?),
        })
    }
}

impl ClusterConfig {
    /// Completes a configuration that advertises an IPv6 address of this machine.
    ///
    /// Without brackets, `fd78::5:4369` is either one address, or `fd78::5` and a port, so the
    /// machine's addresses decide. And by default, the node would not listen on IPv6.
    pub(crate) fn with_own_ipv6(mut self, is_own: impl Fn(Ipv6Addr) -> bool) -> Self {
        let Some(text) = &self.advertise else {
            return self;
        };
        let is_own = |host: &str| {
            let address = plain_host(host).and_then(|host| host.parse().ok());
            address.is_some_and(&is_own)
        };

        if !is_own(text) {
            let with_port = text.rsplit_once(':');
            let Some((host, port)) =
                with_port.filter(|(host, port)| is_own(host) && parse_port(port).is_some())
            else {
                return self;
            };
            if !host.starts_with('[') {
                self.advertise = Some(format!("[{host}]:{port}"));
            }
        }
        if self.listen.is_none() && self.has_secret() {
            self.listen = Some("::".to_owned());
        }
        self
    }
}

/// The host in lower case and without the brackets of an IP address. `None` if it is not valid.
pub(super) fn plain_host(host: &str) -> Option<String> {
    let plain = match host
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'))
    {
        Some(inner) => inner.parse::<IpAddr>().ok().map(|_| inner)?,
        None => host,
    };
    if is_host(plain) {
        Some(plain.to_ascii_lowercase())
    } else {
        None
    }
}
