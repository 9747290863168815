//! Discovery: finding the addresses at which other nodes might be listening.
//!
//! - A `Discovery` source can contain user code, so it runs on the user's runtime rather than on
//!   the heartbeat thread. A query fails if it panics or takes more than 30 s, and the previous
//!   results are then kept.
//! - At most 256 addresses per source are dialled, 64 at a time. They are chosen at random, and the
//!   choice is kept. One answer is enough, because each node knows all the others.
//! - If a member's host name has several addresses, the first 16 are dialled. Each attempt starts
//!   250 ms after the previous one, or as soon as the previous one fails. Otherwise, an address
//!   that drops packets would use up the call timeout.
//! - A node recognizes its own addresses through a handshake. With port forwarding, comparing
//!   against the machine's addresses can give both false positives and false negatives.
//! - Lookups use the system resolver, which respects the hosts file and the search domains. SRV
//!   records are not needed, because all nodes of a service use the same port.

mod custom;
mod guarded;
mod static_list;
mod dns;
mod sources;

pub use custom::{Discovery, DiscoveryError};
pub use dns::Dns;
pub use static_list::StaticList;

pub(crate) use custom::DynDiscovery;
pub(crate) use guarded::GuardedDiscovery;
pub(crate) use sources::Sources;
