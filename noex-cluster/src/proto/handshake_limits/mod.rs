//! Pure: limits for connections that have not authenticated yet. Their number is bounded. A source
//! network that opens too many connections only evicts its own, and a network with many failed
//! handshakes is slowed down.

mod network;
mod pending_handshakes;
mod failures;

pub(crate) use failures::Failures;
pub(crate) use network::Network;
#[cfg(test)]
pub(crate) use pending_handshakes::PENDING_HANDSHAKES_MAX;
pub(crate) use pending_handshakes::{HandshakeId, PendingHandshakes};
