//! `Incoming`: an item in the mailbox of a process.

use std::any::Any;
use std::fmt;
use std::task::Waker;

use bytes::Bytes;

use crate::call::{Inbound, ReplyTo};
use crate::exit::ExitReason;
use crate::id::{Creation, MonitorRef, Pid, TimerRef};
use crate::node::PeerEvent;

/// An item in the mailbox of a process. Items are received in the order in which they arrived.
#[derive(Debug)]
#[expect(
    clippy::exhaustive_enums,
    reason = "a receiver has to handle every kind of item"
)]
pub enum Incoming<M> {
    /// A typed message from this node.
    Message(M),
    /// A message from another node. The receiver decodes it.
    Encoded(Box<Inbound>),
    /// Anything else that is queued for the process.
    Info(Box<Info>),
}

/// A view of an [`Incoming`] that does not depend on the type of its messages.
#[derive(Clone, Copy)]
pub(crate) enum ItemRef<'a> {
    Message,
    Encoded(&'a Inbound),
    Info(&'a Info),
}

impl<M> Incoming<M> {
    #[inline]
    pub(crate) fn view(&self) -> ItemRef<'_> {
        match self {
            Self::Message(_) => ItemRef::Message,
            Self::Encoded(inbound) => ItemRef::Encoded(inbound),
            Self::Info(info) => ItemRef::Info(info),
        }
    }
}

impl<'a> ItemRef<'a> {
    #[expect(clippy::manual_map, reason = "`map` would be compiled for each type")]
    pub(super) fn of<M>(item: Option<&'a Incoming<M>>) -> Option<Self> {
        match item {
            Some(item) => Some(item.view()),
            None => None,
        }
    }

    /// Returns `true` if the item is a call from a node for which too many replies are queued. In
    /// that case, `waker` is woken when the congestion ends.
    #[inline]
    pub(crate) fn is_congested(self, waker: &Waker) -> bool {
        let Self::Encoded(inbound) = self else {
            return false;
        };
        inbound.is_call()
            && inbound
                .account()
                .is_some_and(|account| account.is_congested(waker))
    }

    /// Returns `true` if the item was sent by one of these other nodes.
    pub(super) fn is_from(self, nodes: &[Creation]) -> bool {
        match self {
            Self::Encoded(inbound) => inbound
                .account()
                .is_some_and(|account| nodes.contains(&account.node())),
            Self::Info(Info::Down(Down { pid, .. }) | Info::Exit(Exit { from: pid, .. })) => {
                nodes.contains(&pid.creation())
            }
            Self::Message | Self::Info(_) => false,
        }
    }

    pub(super) const fn is_stop(self) -> bool {
        matches!(self, Self::Info(Info::Stop(_)))
    }

    /// Returns the size of a message or flood from another node in bytes, and 0 for other items.
    #[inline]
    pub(super) fn encoded_size(self) -> usize {
        match self {
            Self::Message => 0,
            Self::Encoded(inbound) => inbound.size(),
            Self::Info(info) => info.flood_size(),
        }
    }
}

/// A mailbox item that is not of the process's own message type, such as a monitor notification.
/// Except for [`Flood`](Self::Flood), these items are queued even if the mailbox is full.
#[non_exhaustive]
pub enum Info {
    /// A monitored process exited.
    Down(Down),
    /// A linked process exited, and this process traps exits.
    Exit(Exit),
    /// A request to stop, which the process receives after all earlier messages.
    Stop(ExitReason),
    /// The state of another node changed. Sent only to processes that subscribed with
    /// [`LocalNode::monitor_nodes`](crate::LocalNode::monitor_nodes).
    Node(PeerEvent),
    /// A gossip message that is broadcast to all nodes. Each node delivers it to the process
    /// registered under the given local name. The message is dropped if the mailbox is full.
    Flood {
        /// The neighbour that sent the message.
        from: Creation,
        /// The payload.
        payload: Bytes,
    },
    /// One of this process's timers has fired.
    Timer(TimerRef),
    /// No message arrived within the process's idle timeout.
    Idle,
    /// A request to describe the process's state as a string. A process that does not expose its
    /// state drops the reply handle.
    Describe(ReplyTo<Option<String>>),
    /// An arbitrary value, posted by code on this node.
    Other(Box<dyn Any + Send>),
}

impl Info {
    fn flood_size(&self) -> usize {
        let Self::Flood { payload, .. } = self else {
            return 0;
        };
        payload.len()
    }
}

impl fmt::Debug for Info {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Down(down) => down.fmt(f),
            Self::Exit(exit) => exit.fmt(f),
            Self::Stop(reason) => f.debug_tuple("Stop").field(reason).finish(),
            Self::Node(event) => f.debug_tuple("Node").field(event).finish(),
            Self::Flood { from, payload } => {
                write!(f, "Flood({} bytes from {from})", payload.len())
            }
            Self::Timer(timer) => f.debug_tuple("Timer").field(timer).finish(),
            Self::Idle => f.write_str("Idle"),
            Self::Describe(_) => f.write_str("Describe"),
            Self::Other(_) => f.write_str("Other"),
        }
    }
}

/// The notification that a monitored process exited. Each monitor sends exactly one notification,
/// unless the monitor is removed first.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Down {
    /// The process that exited.
    pub pid: Pid,
    /// The monitor that sent this notification.
    pub monitor: MonitorRef,
    /// Why the process exited. The reason is [`ExitReason::NoProcess`] if the process had exited
    /// before the monitor was set, and [`ExitReason::NoConnection`] if the connection to its node
    /// was lost.
    pub reason: ExitReason,
}

impl Down {
    /// Creates a notification that `pid` has exited, as `monitor` would report it. This is useful
    /// for testing a handler.
    #[must_use]
    pub const fn new(pid: Pid, monitor: MonitorRef, reason: ExitReason) -> Self {
        Self {
            pid,
            monitor,
            reason,
        }
    }
}

/// A trapped exit signal.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Exit {
    /// The process that exited, or that asked this process to exit.
    pub from: Pid,
    /// The exit reason.
    pub reason: ExitReason,
}

impl Exit {
    /// Creates an exit signal from `from`, for example to test a handler.
    ///
    /// # Examples
    /// Test an exit handler without starting a process:
    /// ```
    /// use noex::prelude::*;
    ///
    /// fn is_failure(exit: &Exit) -> bool {
    ///     !exit.reason.is_orderly()
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let node = Node::start_local().await;
    /// assert!(is_failure(&Exit::new(node.local().pid(), ExitReason::Killed)));
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub const fn new(from: Pid, reason: ExitReason) -> Self {
        Self { from, reason }
    }
}
