//! `MessageKind`: the kind of a message that a process handles.

use std::fmt;
use std::sync::atomic::{AtomicU8, Ordering};

use serde::{Deserialize, Serialize};

use crate::call::Inbound;
use crate::mailbox::Info;

/// The kind of a message that a process took out of its mailbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum MessageKind {
    /// A message to a process that is not a server.
    Message,
    /// A call from this node.
    Call,
    /// A cast from this node.
    Cast,
    /// A call from another node.
    RemoteCall,
    /// A cast from another node.
    RemoteCast,
    /// A monitored process exited.
    Down,
    /// A trapped exit signal.
    Exit,
    /// A request to stop.
    Stop,
    /// The state of another node changed.
    Node,
    /// A gossip message that is broadcast to all nodes. Each node delivers it to the process
    /// registered under the given local name.
    Flood,
    /// A timer is due.
    Timer,
    /// No message arrived within the process's idle timeout.
    Idle,
    /// A request for the state of the process.
    Describe,
    /// An arbitrary value, posted by code on this node.
    Other,
    /// An event that a server has waited for itself, with `#[next]`.
    Event,
}

/// All kinds, in the order of their numbers, which begin with 1.
const KINDS: [MessageKind; 15] = [
    MessageKind::Message,
    MessageKind::Call,
    MessageKind::Cast,
    MessageKind::RemoteCall,
    MessageKind::RemoteCast,
    MessageKind::Down,
    MessageKind::Exit,
    MessageKind::Stop,
    MessageKind::Node,
    MessageKind::Flood,
    MessageKind::Timer,
    MessageKind::Idle,
    MessageKind::Describe,
    MessageKind::Other,
    MessageKind::Event,
];

impl MessageKind {
    /// Returns the kind of a message from another node.
    #[doc(hidden)]
    #[must_use]
    pub fn of_encoded(message: &Inbound) -> Self {
        if message.is_call() {
            Self::RemoteCall
        } else {
            Self::RemoteCast
        }
    }

    /// Returns the kind of an item that is neither a call nor a cast.
    pub(crate) const fn of_info(info: &Info) -> Self {
        match info {
            Info::Down(_) => Self::Down,
            Info::Exit(_) => Self::Exit,
            Info::Stop(_) => Self::Stop,
            Info::Node(_) => Self::Node,
            Info::Flood { .. } => Self::Flood,
            Info::Timer(_) => Self::Timer,
            Info::Idle => Self::Idle,
            Info::Describe(_) => Self::Describe,
            Info::Other(_) => Self::Other,
        }
    }
}

impl fmt::Display for MessageKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Message => "message",
            Self::Call => "call",
            Self::Cast => "cast",
            Self::RemoteCall => "remote call",
            Self::RemoteCast => "remote cast",
            Self::Down => "down",
            Self::Exit => "exit",
            Self::Stop => "stop",
            Self::Node => "node",
            Self::Flood => "flood",
            Self::Timer => "timer",
            Self::Idle => "idle",
            Self::Describe => "describe",
            Self::Other => "other",
            Self::Event => "event",
        })
    }
}

/// The kind of the last message that a process took, and whether it is still being handled. Written
/// by the process, and read for inspection.
#[derive(Debug)]
pub(crate) struct LastKind(AtomicU8);

/// The bit of a [`LastKind`] that is set while the message is being handled.
const HANDLING: u8 = 0x80;

/// The bit that is set once the process has waited for a message, until it takes one.
const IDLE: u8 = 0x40;

impl LastKind {
    pub(crate) const fn none() -> Self {
        Self(AtomicU8::new(0))
    }

    #[inline]
    pub(crate) fn set(&self, kind: MessageKind) {
        let kind = (kind as u8 + 1) | HANDLING;
        // Skip writes that change nothing: senders read the same cache line, so each write costs
        // them a cache miss.
        if self.0.load(Ordering::Relaxed) != kind {
            self.0.store(kind, Ordering::Relaxed);
        }
    }

    /// Like [`set`](Self::set), but ignores requests for the state of the process.
    #[inline]
    pub(crate) fn set_info(&self, info: &Info) {
        if !matches!(info, Info::Describe(_)) {
            self.set(MessageKind::of_info(info));
        }
    }

    /// Marks the message as handled. A separate read and write are enough, because only the process
    /// itself writes this value.
    #[inline]
    pub(crate) fn set_idle(&self) {
        let kind = self.0.load(Ordering::Relaxed) & !HANDLING;
        self.0.store(kind | IDLE, Ordering::Relaxed);
    }

    /// Returns `true` if the process has never asked for a message.
    pub(crate) fn is_starting(&self) -> bool {
        self.0.load(Ordering::Relaxed) == 0
    }

    pub(crate) fn is_handling(&self) -> bool {
        self.0.load(Ordering::Relaxed) & HANDLING != 0
    }

    pub(crate) fn get(&self) -> Option<MessageKind> {
        let number = usize::from(self.0.load(Ordering::Relaxed) & !(HANDLING | IDLE));
        number
            .checked_sub(1)
            .and_then(|index| KINDS.get(index).copied())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_is_read_as_it_was_set() {
        let last = LastKind::none();
        assert_eq!(last.get(), None);
        for kind in KINDS {
            last.set(kind);
            assert_eq!(last.get(), Some(kind));
        }
    }
}
