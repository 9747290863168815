//! Pure: `PathFault`, why a member that is up can't be reached.

use std::fmt;

use noex_core::NodeId;

/// Why a member that is up can't be reached. It is displayed as the cause and the likely remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum PathFault {
    /// The host name that the member advertises can't be resolved.
    Unresolved,
    /// Nothing answers at the member's address.
    Dropped,
    /// Connections to the member's address are refused.
    Refused,
    /// Connections are accepted, and closed during the handshake or soon after it.
    Reset,
    /// Another node answers at the member's address. Its ID is not always known.
    OtherNode(Option<NodeId>),
    /// The member answers the handshake, but the connections then stop delivering.
    Stalled,
}

impl PathFault {
    /// Returns the name of the cause in logs and metrics.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Unresolved => "unresolved",
            Self::Dropped => "dropped",
            Self::Refused => "refused",
            Self::Reset => "reset",
            Self::OtherNode(_) => "other_node",
            Self::Stalled => "stalled",
        }
    }
}

impl fmt::Display for PathFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unresolved => f.write_str(
                "its host name can't be resolved; check the DNS records and the name servers, or \
                 set its NOEX_ADVERTISE to an IP address",
            ),
            Self::Dropped => f.write_str(
                "nothing answers at its address; check the firewalls and routes between the two \
                 nodes, its NOEX_ADVERTISE and DNS caches",
            ),
            Self::Refused => f.write_str(
                "connections to its address are refused; check its NOEX_ADVERTISE, that its port \
                 is forwarded, and that no firewall rejects them",
            ),
            Self::Reset => f.write_str(
                "connections to its address are closed during the handshake or soon after it; \
                 check its NOEX_ADVERTISE, and the proxies and firewalls between the two nodes",
            ),
            Self::OtherNode(other) => {
                match other {
                    Some(other) => write!(f, "the node {other}")?,
                    None => f.write_str("another node")?,
                }
                f.write_str(
                    " answers at its address; set NOEX_ADVERTISE on each node to an address that \
                     leads only to that node, unlike that of a load balancer or Docker's bridge",
                )
            }
            Self::Stalled => f.write_str(
                "connections to it stall after the handshake; the network probably drops \
                 full-sized packets, so check the MTU of the interfaces and tunnels between the \
                 two nodes",
            ),
        }
    }
}
