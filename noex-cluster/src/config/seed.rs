//! Pure: `Seed`, an address at which to look for the cluster.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use noex_core::NodeId;
use noex_core::setting::is_malformed_ipv4;
use thiserror::Error;

/// An address that a node contacts to find its cluster. The format is `name@host:port`, `host:port`
/// or `[address]:port`. An IPv6 address needs the brackets, and an IPv4 address may have them.
///
/// The node name is optional, and only serves as a sanity check: if the node at the address has a
/// different name, a warning is logged.
///
/// # Examples
/// ```
/// use noex_cluster::Seed;
///
/// let seed: Seed = "worker@10.0.0.7:4369".parse()?;
/// assert_eq!((seed.name.as_deref(), &*seed.host, seed.port), (Some("worker"), "10.0.0.7", 4369));
/// # Ok::<(), noex_cluster::SeedError>(())
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Seed {
    /// The name that the node at this address is expected to have, if the seed specifies one.
    pub name: Option<String>,
    /// A host name or an IP address, without brackets.
    pub host: String,
    /// The port.
    pub port: u16,
}

/// An error returned when parsing a [`Seed`] fails.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SeedError {
    /// The port is missing.
    #[error("`:port` is missing")]
    NoPort,
    /// The port is not a decimal number from 1 to 65535, or has leading zeros.
    #[error("port `{0}` is not a number from 1 to 65535 without leading zeros")]
    Port(String),
    /// The host is neither a valid host name nor an IP address.
    #[error("host `{0}` is neither a host name, nor an IPv4 address, nor an IPv6 one in brackets")]
    Host(String),
    /// The name is not a valid node name.
    #[error(
        "name `{0}` must start with a letter or digit, continue with letters, digits, `.`, `_` or \
         `-`, and have at most 253 characters"
    )]
    Name(String),
}

noex_core::exit_reason_from!(SeedError);

impl FromStr for Seed {
    type Err = SeedError;

    fn from_str(text: &str) -> Result<Self, SeedError> {
        let (name, address) = match text.split_once('@') {
            Some((name, address)) => (Some(name), address),
            None => (None, text),
        };
        if let Some(name) = name.filter(|name| !is_node_name(name)) {
            return Err(SeedError::Name(name.to_owned()));
        }

        if address.ends_with(']') {
            return Err(SeedError::NoPort);
        }
        let (host, port_text) = address.rsplit_once(':').ok_or(SeedError::NoPort)?;
        let Some(port) = parse_port(port_text) else {
            return Err(SeedError::Port(port_text.to_owned()));
        };

        let host = match host
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'))
        {
            Some(inner) if inner.parse::<IpAddr>().is_ok() => inner,
            None if !host.contains(':') => host,
            Some(_) | None => return Err(SeedError::Host(host.to_owned())),
        };
        if !is_host(host) {
            return Err(SeedError::Host(host.to_owned()));
        }

        Ok(Self {
            name: name.map(str::to_owned),
            host: host.to_ascii_lowercase(),
            port,
        })
    }
}

/// Parses a port: a number from 1 to 65535 without leading zeros, as in a node id.
pub(super) fn parse_port(text: &str) -> Option<u16> {
    let id: NodeId = format!("name@host:{text}").parse().ok()?;
    Some(id.port())
}

/// Whether a node may have this name.
pub(super) fn is_node_name(name: &str) -> bool {
    NodeId::new(name, "host", 1).is_ok()
}

/// Whether this is a host name or an IP address, without brackets. A host name must not end in a
/// number, because resolvers parse a name such as `127.1` as an IPv4 address in a short form.
pub(super) fn is_host(host: &str) -> bool {
    if is_malformed_ipv4(host) {
        return false;
    }
    let last = host.rsplit('.').next().unwrap_or_default();
    let is_number = !last.is_empty() && last.bytes().all(|byte| byte.is_ascii_digit());
    NodeId::new("name", host, 1).is_ok() && (!is_number || host.parse::<IpAddr>().is_ok())
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, host, port } = self;
        if let Some(name) = name {
            write!(f, "{name}@")?;
        }
        if host.contains(':') {
            write!(f, "[{host}]:{port}")
        } else {
            write!(f, "{host}:{port}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contract_c02_a_seed_prints_as_it_is_read() {
        for text in [
            "a@10.0.0.1:4369",
            "10.0.0.1:1",
            "[::1]:4369",
            "w@[fe80::1]:65535",
            "h.x:9",
        ] {
            assert_eq!(text.parse::<Seed>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn an_ipv4_address_may_have_brackets() {
        assert_eq!("a@[10.0.0.1]:1".parse::<Seed>(), "a@10.0.0.1:1".parse());
    }

    #[test]
    fn contract_c07_a_wrong_seed_says_what_is_wrong() {
        let error = |text: &str| text.parse::<Seed>().unwrap_err();
        assert_eq!(error(""), SeedError::NoPort);
        assert_eq!(error("host"), SeedError::NoPort);
        assert_eq!(error("[::1]"), SeedError::NoPort);
        assert_eq!(error("foo:bar"), SeedError::Port("bar".to_owned()));
        assert_eq!(error("foo:0"), SeedError::Port("0".to_owned()));
        assert_eq!(error("foo:65536"), SeedError::Port("65536".to_owned()));
        assert_eq!(error("foo:+1"), SeedError::Port("+1".to_owned()));
        assert_eq!(error("foo:01"), SeedError::Port("01".to_owned()));
        assert_eq!(error("foo:"), SeedError::Port(String::new()));
        assert_eq!(error(":4369"), SeedError::Host(String::new()));
        assert_eq!(error("::1:4369"), SeedError::Host("::1".to_owned()));
        assert_eq!(error("[::1:4369"), SeedError::Host("[::1".to_owned()));
        assert_eq!(error("[host]:4369"), SeedError::Host("[host]".to_owned()));
        assert_eq!(
            error("tcp://host:4369"),
            SeedError::Host("tcp://host".to_owned())
        );
        for short in ["127.1", "0", "10.0.0.256", "a.1", "0x1869f", "10.0xa"] {
            let refused = error(&format!("{short}:4369"));
            assert_eq!(refused, SeedError::Host(short.to_owned()));
        }
        assert_eq!(error("@host:4369"), SeedError::Name(String::new()));
        assert_eq!(error("a b@host:4369"), SeedError::Name("a b".to_owned()));
    }
}
