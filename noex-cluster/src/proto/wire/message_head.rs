//! Pure: `MessageHead`, the part of a message that precedes its payload.

use std::time::Duration;

use noex_core::codec::Payload;
use noex_core::{Encoded, Pid, ReplyAddress};

/// A message without its payload. It is much cheaper to pass around than an [`Encoded`].
#[derive(Debug)]
pub(crate) struct MessageHead {
    pub(crate) from: Option<Pid>,
    pub(crate) protocol: u64,
    pub(crate) remaining: Option<Duration>,
    pub(crate) replies: Vec<ReplyAddress>,
}

impl MessageHead {
    /// Whether the message is a cast without reply handles.
    pub(crate) const fn is_plain_cast(&self) -> bool {
        self.remaining.is_none() && self.replies.is_empty()
    }

    #[inline(always)]
    pub(crate) fn into_message(self, payload: Payload) -> Encoded {
        Encoded::new(
            self.from,
            self.protocol,
            self.remaining,
            self.replies,
            payload,
        )
    }
}
