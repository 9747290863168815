//! Pure: `Held`, a message that waits until its slot has a node.

use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::id::EntityId;
use noex_core::{CallError, Creation, Encoded};

/// The maximum total size, in bytes, of the held messages of one entity type on this node.
pub(crate) const HELD_BYTES_MAX: usize = 8 << 20;

/// A fixed number of bytes that each held message counts for, in addition to its size. This makes
/// `HELD_BYTES_MAX` limit the number of held messages too, so that they all fit into one mailbox.
const OVERHEAD: usize = 128;

/// The maximum time for which a cast is held. It is longer than the 30 s for which starting hosts
/// may wait for each other.
const HOLD_TIMEOUT: Duration = Duration::from_mins(1);

/// A held call is failed this long before its deadline. Otherwise the caller would get a time-out
/// error, which does not tell the caller that the call was never handled.
const DEADLINE_MARGIN: Duration = Duration::from_millis(50);

/// A message that waits until its slot has a node. `R` is a request that is not encoded.
pub(crate) struct Held<R> {
    /// The node of the sender.
    pub(crate) from: Creation,
    pub(crate) to: Arc<EntityId>,
    pub(crate) message: Encoded,
    pub(crate) content: Content<R>,
    pub(crate) since: Instant,
    /// The number of bytes that the message counts for.
    pub(crate) size: usize,
}

/// Where the content of a held message is.
///
/// ```text
///   Request ── its slot is on another node ──► Encoding ──► Encoded
/// ```
pub(crate) enum Content<R> {
    /// Here. The message has no payload yet.
    Request(R),
    /// In the task that encodes it.
    Encoding,
    /// In the payload of the message.
    Encoded,
}

impl<R> Held<R> {
    pub(crate) fn new(from: Creation, to: Arc<EntityId>, message: Encoded, since: Instant) -> Self {
        Self {
            size: message.payload.size() + to.key.0.len() + OVERHEAD,
            from,
            to,
            message,
            content: Content::Encoded,
            since,
        }
    }

    pub(crate) fn is_expired(&self, now: Instant) -> bool {
        let timeout = match self.message.remaining {
            Some(remaining) => remaining - DEADLINE_MARGIN.min(remaining / 2),
            None => HOLD_TIMEOUT,
        };
        now - self.since >= timeout
    }

    /// Returns `true` if the message is tried again, after sending it has failed with `error`.
    pub(crate) fn stays_after(&self, error: &CallError, now: Instant) -> bool {
        let can_pass = matches!(
            error,
            CallError::NoHost | CallError::Full | CallError::NoConnection { .. }
        );
        can_pass && !self.is_expired(now)
    }

    /// Returns a copy of the message, with its time-out reduced by the time that it has been held.
    pub(crate) fn message_at(&self, now: Instant) -> Encoded {
        let mut message = self.message.clone();
        // The message was already accepted, so it must wait for credit instead of being refused.
        message.flow.can_wait = true;
        message.remaining = message
            .remaining
            .map(|it| it.saturating_sub(now - self.since));
        message
    }
}
