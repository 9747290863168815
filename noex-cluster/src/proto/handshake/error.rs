//! Pure: `HandshakeError`, the reasons for a failed handshake.

use std::fmt;

use thiserror::Error;

/// The reason for a failed handshake. The connection can't be used any more.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(crate) enum HandshakeError {
    /// The received bytes are not the start of a noex handshake.
    #[error("not a noex node: {0}")]
    NotNoex(ForeignProtocol),
    /// There is no common version of the handshake.
    #[error(
        "no common handshake version: the peer supports {}-{}, this node {}-{}; upgrade the \
         older node",
        theirs.0, theirs.1, ours.0, ours.1
    )]
    UnsupportedVersion {
        /// This node's lowest and highest version.
        ours: (u8, u8),
        /// The peer's lowest and highest version.
        theirs: (u8, u8),
    },
    /// Both nodes support a later version of the handshake than the one that was used.
    #[error(
        "both nodes support a later handshake version than the one used: possible downgrade attack"
    )]
    Downgraded,
    /// The same first handshake message was received before, so it is a replay.
    #[error("the first handshake message was received before: possible replay attack")]
    Replayed,
    /// The first message was made with another secret or for another cluster.
    #[error("the peer has another secret or another cluster name")]
    WrongSecret,
    /// A message is not valid at this point of the handshake.
    #[error("the handshake message is malformed or forged")]
    BadMessage,
    /// The length of a message is over the limit.
    #[error("handshake message of {size} bytes is over the limit of {limit}")]
    TooLarge {
        /// The size of the message in bytes.
        size: usize,
        /// The maximum size of a handshake message, in bytes.
        limit: usize,
    },
    /// There is no common version of the wire format.
    #[error(
        "no common wire version: the peer supports {}-{}, this node {}-{}; upgrade the older node",
        theirs.0, theirs.1, ours.0, ours.1
    )]
    Incompatible {
        /// This node's lowest and highest version.
        ours: (u16, u16),
        /// The peer's lowest and highest version.
        theirs: (u16, u16),
    },
    /// The peer is older than the previous release, although it announces the same version of the
    /// wire format.
    #[error(
        "the peer runs noex 0.1.8 or older, which is too old for this node; upgrade all nodes to \
         0.1.9 first, one release at a time"
    )]
    TooOld,
}

/// The protocol of a connection that does not come from a noex node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ForeignProtocol {
    /// Starts with an HTTP method.
    Http,
    /// Starts with a TLS client hello.
    Tls,
    /// Starts with an SSH identification string.
    Ssh,
    /// Starts with other bytes.
    Unknown,
}

impl fmt::Display for ForeignProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Http => "this looks like an HTTP request",
            Self::Tls => "this looks like a TLS client hello",
            Self::Ssh => "this looks like SSH",
            Self::Unknown => "unknown bytes",
        })
    }
}
