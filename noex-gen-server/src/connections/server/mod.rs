//! The server's side: lists the clients, and sends them its values.

mod context;
mod clients;
mod outlet;

pub use context::{HasConnections, PresenceChanged, answer, begin_presence, prepare};

pub(crate) use clients::AnyClients;
