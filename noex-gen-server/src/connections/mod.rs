//! Connections: a client gets a snapshot of a server, and then the values that the server pushes.
//! `docs/design/connections.md` explains the design.
//!
//! ```text
//!   the client's node                                       the server
//!   Connect ── Opening ─────────── call with a ClientId ──► #[connect] ──► Clients
//!      ▼          ▲◄────────────── the snapshot ───────────────┘             │
//!   Connection ◄─ Backlog ◄─ Receiver ◄── a mark, values, a close ──────── Outlet
//! ```
//!
//! Any failure *cuts* the connection. The client then reconnects and gets a new snapshot.
//!
//! The two sides import nothing from each other. They only share the first four modules.

mod message;
mod local_push;
mod client_monitor;
mod counts;

mod server;
mod client;

pub use client::{
    Connect, Connection, ConnectionEnd, NoRefusal, Refusable, connect, connect_or_refusal,
};
pub use counts::Counts;
pub use message::ClientId;
pub use server::{HasConnections, PresenceChanged, answer, begin, prepare};

pub(crate) use server::{AnyClients, OnTimer};
