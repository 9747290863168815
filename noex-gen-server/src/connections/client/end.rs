//! Pure: `ConnectionEnd`, why a connection has ended.

/// The reason why a [`Connection`](crate::Connection) ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConnectionEnd {
    /// The server closed the connection.
    Closed,
    /// The client needed a new snapshot, and the `#[connect]` handler returned an error.
    Refused,
    /// The server was a durable entity, and its state was deleted.
    Deleted,
    /// [`recv`](crate::Connection::recv) returned an error.
    Failed,
}
