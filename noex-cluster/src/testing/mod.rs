//! Nodes that are connected in memory, for tests.
//!
//! A [`Network`] replaces the sockets and the membership protocol. Everything between a process and
//! a socket is the real code: the router, the lane queues, flow control, framing, and the handling
//! of lost sessions.
//!
//! ```text
//!   process ─► router ─► LaneQueue ─► bytes ─► deliver ─► process
//!                ▲                   (lane.rs)
//!          PeerReporter ◄── Network ◄── Topology: who is up, and which sessions are open
//! ```
//!
//! `noex::testing` is built on this module, and has the user documentation.

mod topology;
mod lane;
mod network;
#[cfg(test)]
mod tests;

pub use network::Network;
