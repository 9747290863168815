//! Pure: decides which authenticated nodes may have a session with this one.
//!
//! # Rules
//!
//! 1. **A life keeps the key that it proved**, so that no other node can speak for it.
//! 2. **Of two live nodes with the same identity, the first one keeps it.** Otherwise each would
//!    keep replacing the other. A new life is accepted once the previous one is silent, down or
//!    disconnected, or is a neighbour without a session.
//! 3. **A refusal as a duplicate is reported only if it outlasts the detection time.** Until then,
//!    the other life may be an earlier run of this node.
//! 4. **Of two crossing dials, that of the smaller identity wins.** A dialler learns which node
//!    answers before it asks for a session, and does not ask if one is open or being opened. So two
//!    requests cross only if each was sent before the other arrived. Then the node with the smaller
//!    identity refuses and the other one accepts, so both keep the same connection.
//! 5. **A request replaces the open session with the peer**, because the peer would not ask unless
//!    it had lost that session. There are two exceptions. If this node's own dial has won within
//!    the time-out of a handshake, the request may be the crossing one. And a session that is being
//!    closed as idle is about to end without a loss.

mod admission_control;
#[cfg(test)]
mod tests;

pub(crate) use admission_control::{AdmissionControl, HANDSHAKE_TIMEOUT};
