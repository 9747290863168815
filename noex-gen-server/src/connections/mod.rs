//! Connections: a client gets a snapshot of a server, and then the values that the server pushes.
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
//!
//! Connecting is a call, and its reply is the snapshot. The server also puts a *mark* among its
//! values, where the client's values start. The two can overtake each other, so the client waits
//! for both.
//!
//! A value is cast to a *receiver* process on each node with clients. A node has 16 receivers, so
//! that one busy server can't use up the flow control credit of all servers. The casts are
//! numbered, and an unexpected number cuts the connection.
//!
//! The server lists a client for as long as it has a monitor for that client on the receiver. So a
//! client leaves with a `Down`, which needs no credit and no room in a mailbox, and does not
//! recreate a deleted entity. The receiver monitors the server, and then checks that the server's
//! monitor is still set, which detects a session that was lost in between.
//!
//! Only `recv` reconnects, after the backlog is read, so that it uses current arguments.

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
