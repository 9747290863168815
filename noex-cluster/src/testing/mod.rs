//! Nodes that are connected in memory, for tests.
//!
//! A [`Network`] replaces the sockets and the membership protocol. Everything between a process and
//! a socket is the real code: the router, the queues of the lanes, their flow control, the frames,
//! and what a node does when a session is lost.
//!
//! ```text
//!   process ─► router ─► LaneQueue ─► bytes ─► deliver ─► process
//!                ▲                   (lane.rs)
//!          PeerReporter ◄── Network ◄── Topology: who is up, and which sessions are open
//! ```
//!
//! `noex::testing` is built on it, and has the documentation for users.

mod topology;
mod lane;
mod network;
mod old_names;
#[cfg(test)]
mod tests;

pub use network::Network;
#[doc(hidden)]
pub use old_names::TestMembership;
