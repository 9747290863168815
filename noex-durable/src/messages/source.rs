//! `MessageSource` and `ServerId`: the two ends of a stored message, for people.

use std::fmt;
use std::time::Duration;

use noex_core::codec::decode_value;
use noex_core::id::EncodedKey;
use noex_core::undecodable::Sender;
use noex_core::{CallError, LocalNode};
use serde::de::DeserializeOwned;

use crate::backend::auxiliary::MessageId;
use crate::backend::{Source, StoredTime};

const RECENT_TIME: Duration = Duration::from_mins(1);

/// Where a [`ParkedMessage`](crate::ParkedMessage) or a [`WaitingMessage`](crate::WaitingMessage)
/// comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum MessageSource {
    /// The message was sent by this server.
    Sender(ServerId),
    /// The message comes from one of the receiver's own timers. Contains the timer's name.
    Timer(String),
}

/// Identifies a durable server in the store. Its `Display` output looks like `account 7`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServerId {
    /// The protocol name of the server.
    pub kind: String,
    #[doc(hidden)]
    pub key: EncodedKey,
}

impl MessageSource {
    /// Accepts any bytes, so that an operator can also see and discard a damaged row.
    #[doc(hidden)]
    #[must_use]
    pub fn of(row: &MessageId) -> Self {
        Self::new(row.source())
    }

    pub(crate) fn new(source: Source<'_>) -> Self {
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        match source {
            Source::Timer { name } => Self::Timer(text(name)),
            Source::Sender { kind, key } => Self::Sender(ServerId {
                kind: text(kind),
                key: key.into(),
            }),
        }
    }

    /// Tells the observer of `node` that a row from this source can't be decoded, unless the row was
    /// stored so long ago that another release may have run its sender.
    pub(crate) fn note_undecodable(&self, node: &LocalNode, what: String, stored: StoredTime) {
        let is_recent = node.wall_clock() < stored.to_duration() + RECENT_TIME;
        if is_recent && let Self::Sender(ServerId { kind, key }) = self {
            node.note_undecodable(what, Sender::Stored(kind.clone(), key.clone()));
        }
    }
}

impl fmt::Display for MessageSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sender(sender) => write!(f, "{sender}"),
            Self::Timer(name) => write!(f, "timer {name:?}"),
        }
    }
}

impl ServerId {
    /// Returns the key of the entity, or the name of the server.
    ///
    /// # Errors
    /// Returns [`CallError::Codec`] if the key is not a `K`.
    pub fn key<K: DeserializeOwned>(&self) -> Result<K, CallError> {
        decode_value(&self.key.0)
    }
}

impl fmt::Display for ServerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}", self.kind, self.key)
    }
}
