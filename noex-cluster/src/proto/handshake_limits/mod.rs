//! Pure: limits for connections that have not authenticated yet. Their number is bounded. A source
//! network that opens too many connections only evicts its own, and a network with many failed
//! handshakes is slowed down.
//!
//! There is always room for one more connection, because an attacker that reaches a fixed limit
//! would keep members out, and a member that is refused considers the node dead. A legitimate
//! handshake takes milliseconds, so it has finished before it could be evicted.
//!
//! Each wrong secret costs one multiplication. Checking the tag of a first message before that
//! would need a second implementation of Noise. First messages have no timestamp against replays,
//! because the clocks of nodes can jump.

mod network;
mod pending_handshakes;
mod failures;

pub(crate) use failures::Failures;
pub(crate) use network::Network;
#[cfg(test)]
pub(crate) use pending_handshakes::PENDING_HANDSHAKES_MAX;
pub(crate) use pending_handshakes::{HandshakeId, PendingHandshakes};
