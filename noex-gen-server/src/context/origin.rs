//! Pure: `Origin`, which says why a server has begun a timer or a task.

use noex_core::inspect::MessageKind;

/// The kind of callback that has begun a timer or a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The handler of a call or a cast. The work delays an idle stop.
    Request,
    /// A continuation of the start, or the work that it has begun. The next process does the same.
    Start,
    Other,
}

/// What is known about the running callback, besides the kind of the last message.
#[derive(Debug, Default)]
pub(super) struct Origins {
    is_continuation: bool,
    /// Whether the callback takes the message of work with [`Origin::Start`].
    pub(super) follows_start: bool,
    /// Whether the server has begun a continuation, a timer or a task before its first message.
    pub(super) has_start_work: bool,
}

impl Origins {
    /// Returns the origin of work that begins now.
    pub(super) const fn begin_work(&mut self, last_message: Option<MessageKind>) -> Origin {
        self.has_start_work |= last_message.is_none();
        match last_message {
            _ if self.follows_start => Origin::Start,
            None if self.is_continuation => Origin::Start,
            Some(
                MessageKind::Call
                | MessageKind::Cast
                | MessageKind::RemoteCall
                | MessageKind::RemoteCast,
            ) if !self.is_continuation => Origin::Request,
            Some(_) | None => Origin::Other,
        }
    }

    pub(super) const fn begin_continuation(&mut self) {
        self.is_continuation = true;
    }

    /// Records that the server takes the message of a timer or a task with this `origin`.
    pub(super) const fn begin_own_message(&mut self, origin: Origin) {
        self.follows_start = matches!(origin, Origin::Start);
    }

    /// Records that a message and its continuations have been handled.
    pub(super) const fn end_message(&mut self) {
        self.is_continuation = false;
        self.follows_start = false;
    }
}
