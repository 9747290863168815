//! Nodes that are connected in memory, for tests.
//!
//! A [`Network`] replaces the sockets and the failure detector. It can cut connections, and freeze
//! or kill nodes. `noex::testing` is built on it, and has the documentation for users.

mod control;
mod credits;
mod links;
mod network;
mod rng;

pub(crate) use control::TestControl;
pub use network::Network;
#[doc(hidden)]
pub use rng::Rng;
