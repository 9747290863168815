//! `LocalPush`: a cast to a receiver on the server's own node, which is not encoded.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use noex_core::{CallError, Pid};

use super::message::Push;

/// The bytes that a server can have in the mailbox of a receiver of its own node. Between nodes,
/// the credit of the session is the limit.
const BYTES_MAX: usize = 16 << 20;

pub(super) struct LocalPush {
    server: Pid,
    number: u64,
    push: Push,
    /// The bytes of this server in the receiver's mailbox.
    queued: Arc<AtomicUsize>,
}

impl LocalPush {
    /// Adds the cast to the `queued` bytes. Fails if those are over the limit.
    pub(super) fn new(
        server: Pid,
        number: u64,
        push: Push,
        queued: &Arc<AtomicUsize>,
    ) -> Result<Self, CallError> {
        if queued.load(Ordering::Relaxed) > BYTES_MAX {
            return Err(CallError::Full);
        }
        queued.fetch_add(push.size(), Ordering::Relaxed);
        Ok(Self {
            server,
            number,
            push,
            queued: Arc::clone(queued),
        })
    }

    /// Returns the server, the number and the cast.
    pub(super) fn take(self) -> (Pid, u64, Push) {
        self.queued.fetch_sub(self.push.size(), Ordering::Relaxed);
        (self.server, self.number, self.push)
    }
}
