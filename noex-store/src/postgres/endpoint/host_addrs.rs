//! Looks up the hosts of a database, without connecting to them.

use std::net::IpAddr;

use noex_core::task::lookup_host;

use crate::postgres::libpq::Keywords;

/// Ignores all errors, because opening the store reports them.
pub(crate) async fn host_addrs(url: &str) -> Vec<IpAddr> {
    let Ok(mut keywords) = Keywords::parse(url) else {
        return Vec::new();
    };
    let _written_hosts_remain = keywords.complete();
    let mut hosts = keywords.list("hostaddr");
    if hosts.is_empty() {
        hosts = keywords.list("host");
    }

    let mut addrs = Vec::new();
    for host in hosts {
        let is_unix_socket = host.is_empty() || host.starts_with(['/', '@']);
        if !is_unix_socket && let Ok(found) = lookup_host(host, 0).await {
            addrs.extend(found.iter().map(|addr| addr.ip()));
        }
    }
    addrs
}
