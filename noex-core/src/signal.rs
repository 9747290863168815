//! `Signal`: everything that is sent to a process or a node, except typed messages within a node.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::TraceContext;
use crate::call::{CallError, ReplyAddress};
use crate::codec::Payload;
use crate::exit::ExitReason;
use crate::flow::MessageFlow;
use crate::id::{CallRef, Creation, KeyedId, MonitorRef, Pid};
use crate::process::current_pid;

/// The target of a signal.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Target {
    /// The process with this pid.
    Process(Pid),
    /// The process that holds a local name on a node.
    Named {
        /// The node.
        node: Creation,
        /// The local name.
        name: Arc<str>,
    },
    /// The node itself, for signals about calls, such as replies.
    Node(Creation),
    /// The process with a key, which a table looks up. A message starts the process if it is not
    /// running. Other kinds of signals are not delivered.
    Keyed {
        /// The node that looks the process up.
        node: Creation,
        /// The protocol and the key.
        id: Arc<KeyedId>,
    },
}

impl Target {
    /// Returns the creation of the node that the signal goes to.
    #[must_use]
    pub const fn creation(&self) -> Creation {
        match self {
            Self::Process(pid) => pid.creation(),
            Self::Named { node, .. } | Self::Node(node) | Self::Keyed { node, .. } => *node,
        }
    }
}

impl From<Pid> for Target {
    fn from(pid: Pid) -> Self {
        Self::Process(pid)
    }
}

/// A signal to a process or a node, such as an encoded message, an exit request or a reply.
///
/// Typed messages to a process of the same node are not signals: they are pushed into its mailbox
/// directly.
///
/// # Examples
/// ```
/// use noex_core::process::SpawnOptions;
/// use noex_core::{ExitReason, LocalNode, Signal, Target};
///
/// # #[tokio::main(flavor = "current_thread")] async fn main() {
/// let node = LocalNode::start("a@127.0.0.1:4369".parse().unwrap());
/// let process = node.spawn::<(), _, _>(SpawnOptions::default(), |_mailbox| async {
///     std::future::pending().await
/// });
/// let kill = Signal::Exit { from: node.pid(), reason: ExitReason::Killed, linked: false };
/// node.send(&Target::Process(process.pid()), kill).unwrap();
/// assert_eq!(node.ended(process.pid()).await, ExitReason::Killed);
/// # }
/// ```
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Signal {
    /// An encoded call or cast.
    Message(Encoded),
    /// `from` links itself to the target.
    Link {
        /// The other end of the link.
        from: Pid,
    },
    /// `from` removes its link with the target.
    Unlink {
        /// The other end of the link.
        from: Pid,
    },
    /// `from` exited, or asks the target to exit.
    Exit {
        /// The process that exited, or that sends the request.
        from: Pid,
        /// The reason.
        reason: ExitReason,
        /// Whether the signal was sent because of a link.
        linked: bool,
    },
    /// `from` monitors the target.
    Monitor {
        /// The monitoring process.
        from: Pid,
        /// The monitor's number.
        monitor: MonitorRef,
    },
    /// `from` removes its monitor on the target.
    Demonitor {
        /// The monitoring process.
        from: Pid,
        /// The monitor's number.
        monitor: MonitorRef,
    },
    /// The monitored process `pid` exited. If the target is a node, that node releases the names of
    /// `pid`, and `monitor` is the version of the names on the sender's node.
    Down {
        /// The process that exited.
        pid: Pid,
        /// The monitor's number.
        monitor: MonitorRef,
        /// Why the process exited.
        reason: ExitReason,
    },
    /// Asks a server to stop after it has handled all earlier messages.
    Stop {
        /// The exit reason.
        reason: ExitReason,
    },
    /// The reply to a call from the target node.
    Reply {
        /// The call.
        call: CallRef,
        /// The encoded reply.
        body: Payload,
    },
    /// A call from the target node failed.
    CallFailed {
        /// The call.
        call: CallRef,
        /// Why the call failed.
        error: CallError,
    },
    /// The reply handle of a call from the target node was sent to another node.
    CallMoved {
        /// The call.
        call: CallRef,
        /// The node that holds the handle now.
        to: Creation,
    },
    /// The caller is no longer waiting for a call that it made to the target node.
    CallCancelled {
        /// The node of the caller, and the number of the call there.
        call: ReplyAddress,
    },
    /// A message for all nodes. On each node, the process with the target name receives the
    /// message. If the message is new, the process forwards it to the neighbours of the node.
    /// If the target is a node itself, the message is a probe for a deadlock.
    Flood {
        /// The neighbour that sent the message.
        from: Creation,
        /// The payload.
        payload: Bytes,
    },
}

/// An encoded call or cast.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Encoded {
    /// The sender, if it was a process.
    pub from: Option<Pid>,
    /// Identifies the type of the payload: the hash of the name of a server type or a protocol.
    pub protocol: u64,
    /// How much longer the caller will wait for a reply. `None` for a cast.
    pub remaining: Option<Duration>,
    /// The calls that are answered by the reply handles in the message. The payload contains each
    /// handle as an index into this list. If the message is a call, the first entry is the call
    /// itself.
    pub replies: Box<[ReplyAddress]>,
    /// The encoded message.
    pub payload: Payload,
    /// The trace to which the message belongs.
    pub trace: Option<TraceContext>,
    /// The flow control state of the message.
    pub flow: MessageFlow,
}

impl Encoded {
    /// The protocol of a wake-up: an empty cast that only tells its receiver to look for work. The
    /// receiver also finds that work without it, so a wake-up that is dropped is no loss.
    #[doc(hidden)]
    pub const WAKE_UP_PROTOCOL: u64 = 0x5cd4_30b9_40c6_d403;

    /// Creates an encoded message. It is a call if `remaining` is set, and a cast otherwise.
    #[must_use]
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub fn new(
        from: Option<Pid>,
        protocol: u64,
        remaining: Option<Duration>,
        replies: Vec<ReplyAddress>,
        payload: impl Into<Payload>,
    ) -> Self {
        Self {
            from,
            protocol,
            remaining,
            replies: replies.into(),
            payload: payload.into(),
            trace: None,
            flow: MessageFlow::NEW,
        }
    }

    /// Creates a message from the current process, to be filled by
    /// [`encode_into`](crate::codec::encode_into).
    #[must_use]
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub fn empty(protocol: u64, remaining: Option<Duration>) -> Self {
        Self::new(
            current_pid(),
            protocol,
            remaining,
            Vec::new(),
            Payload::EMPTY,
        )
    }

    /// Returns the calls that fail if the message is not delivered.
    #[must_use]
    #[inline]
    pub fn calls(&self) -> Calls {
        match self.own_call() {
            Some(call) => Calls::Own(call),
            None => Calls::Forwarded(self.replies.to_vec()),
        }
    }

    /// Returns the reply address if the message is a call and contains no other reply handles.
    #[must_use]
    #[inline]
    pub fn own_call(&self) -> Option<ReplyAddress> {
        match self.replies[..] {
            [own] if self.remaining.is_some() => Some(own),
            _ => None,
        }
    }
}

/// The calls whose reply handles a message contains.
#[derive(Debug)]
#[expect(clippy::exhaustive_enums, reason = "complete by nature")]
pub enum Calls {
    /// The message is a call, and has no other handles.
    Own(ReplyAddress),
    /// The message carries forwarded reply handles, so a server may already have handled these
    /// calls.
    Forwarded(Vec<ReplyAddress>),
}

#[cfg(test)]
mod tests {
    /// Signals are moved often, and moving more than 128 bytes needs a call to `memcpy`.
    #[test]
    fn a_signal_has_at_most_128_bytes() {
        assert!(size_of::<super::Signal>() <= 128);
    }
}
