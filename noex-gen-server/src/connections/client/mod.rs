//! The client's side: asks for snapshots, and keeps the values until they are read.

// One connection.
mod connect;
mod connection;
mod end;
mod opening;
mod request_permits;
mod attention;
// What the connections of a node share.
mod receivers;
mod receiver;
mod routes;
mod sources;
mod backlog;
mod batch;

pub use connect::{Connect, NoRefusal, Refusable, connect, connect_or_refusal};
pub use connection::Connection;
pub use end::ConnectionEnd;
