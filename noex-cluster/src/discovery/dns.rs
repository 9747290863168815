//! `Dns`: the addresses of a host name.

use std::net::SocketAddr;

use noex_core::task::lookup_host;

use super::{Discovery, DiscoveryError};

/// A discovery source that resolves a host name to all of its IPv4 and IPv6 addresses, for example
/// to find the pods behind a headless service.
///
/// Lookups use the operating system's resolver. A [seed](crate::ClusterConfig::seed) that contains
/// a host name is resolved in the same way.
///
/// # Examples
/// ```
/// use noex::cluster::{ClusterConfig, Dns};
///
/// let pods = Dns::new("shop-headless.default.svc.cluster.local", 4369);
/// let config = ClusterConfig::new("worker").discovery(pods);
/// # config.validate().unwrap();
/// ```
#[derive(Debug, Clone)]
pub struct Dns {
    host: String,
    port: u16,
}

impl Dns {
    /// Creates a source that resolves `host`, and uses `port` with each resulting address.
    #[must_use]
    pub fn new(host: impl Into<String>, port: u16) -> Self {
        let host = host.into();
        Self { host, port }
    }
}

impl Discovery for Dns {
    async fn addresses(&self) -> Result<Vec<SocketAddr>, DiscoveryError> {
        Ok(lookup_host(&self.host, self.port).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_ip_address_resolves_to_itself() {
        for (host, address) in [
            ("10.0.0.1", "10.0.0.1:7"),
            ("2001:db8::1", "[2001:db8::1]:7"),
        ] {
            let found = Dns::new(host, 7).addresses().await.unwrap();
            assert_eq!(found, [address.parse().unwrap()]);
        }
    }

    #[tokio::test]
    async fn an_unknown_host_name_is_an_error() {
        assert!(
            Dns::new("no-such-host.invalid", 7)
                .addresses()
                .await
                .is_err()
        );
    }
}
