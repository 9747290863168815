//! Pure: decides which authenticated nodes may have a session with this one.
//!
//! # Rules
//!
//! 1. **A life (one run of a node) must keep the key with which it first authenticated**, so that
//!    no other node can impersonate it.
//! 2. **Of two live nodes with the same identity, the first one keeps it.** Otherwise each would
//!    keep replacing the other. A new life is accepted once the previous one is silent, down or
//!    disconnected, or is a neighbour without a session.
//! 3. **If peers refuse this node as a duplicate, that is reported only after the detection time.**
//!    Until then, the supposed duplicate may be an earlier run of this node that is not yet known
//!    to be down.
//! 4. **If two nodes dial each other at once (the dials cross), the dial of the node with the
//!    smaller identity wins.** A dialler learns which node answers before it asks for a session,
//!    and does not ask if one is open or being opened. So two requests cross only if each was sent
//!    before the other arrived. Then the node with the smaller identity refuses and the other one
//!    accepts, so both keep the same connection.
//! 5. **A request replaces the open session with the peer**, because the peer would not ask unless
//!    it had lost that session. There are two exceptions. A session that this node's winning dial
//!    opened less than a handshake time-out ago is kept, because the request may come from the
//!    losing dial. A session that is being closed as idle is kept too, so that it can end without
//!    losing signals.

mod admission_control;
#[cfg(test)]
mod tests;

pub(crate) use admission_control::{AdmissionControl, HANDSHAKE_TIMEOUT};
