//! The server's side: lists the clients, and sends them its values.

mod context;
mod clients;
mod list;
mod presence;
mod outlet;

pub use context::{HasConnections, PresenceChanged, answer, begin, prepare};

pub(crate) use clients::{AnyClients, OnTimer};
