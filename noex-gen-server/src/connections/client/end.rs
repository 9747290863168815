//! Pure: `ConnectionEnd`, why a connection has ended.

/// Why a [`Connection`](crate::Connection) has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConnectionEnd {
    /// The server has closed it.
    Closed,
    /// The client needed a new snapshot, and the `#[connect]` handler has returned an error.
    Refused,
    /// The server was a durable entity, and its state is deleted.
    Deleted,
    /// [`recv`](crate::Connection::recv) has returned an error.
    Failed,
}
