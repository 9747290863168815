//! The server's side: lists the clients, and sends them its values.
//!
//! There is no handler for a disconnect: after a move, all clients would seem to leave, and a crash
//! would never run it. Connections have no IDs, which would change with each reconnect.
//!
//! Values don't use the relay of publishing, because all rooms would share its outbox, and a `Down`
//! would overtake the last values. A group for each entity would save the snapshots of moves, but
//! needs replays, and has no private values.

mod context;
mod clients;
mod list;
mod presence;
mod outlet;

pub use context::{HasConnections, PresenceChanged, answer, begin, prepare};

pub(crate) use clients::{AnyClients, OnTimer};
