//! `Router`: sends signals to other nodes. Implemented by the cluster.

use std::fmt;
use std::time::Duration;

use thiserror::Error;

use crate::call::CallError;
use crate::flow::Waiting;
use crate::id::Creation;
use crate::signal::{Encoded, Signal, Target};

/// Sends signals to other nodes.
///
/// # Delivery
/// At most once. Signals from one process to another arrive in the order in which they were sent,
/// until the session is lost. The router reports a lost session with
/// `LocalNode::session_lost`.
///
/// # Examples
/// A router to one other node of the same program:
/// ```
/// use noex_core::{Creation, LocalNode, RouteError, Router, Signal, Target};
///
/// #[derive(Debug)]
/// struct Direct {
///     own: Creation,
///     other: LocalNode,
/// }
///
/// impl Router for Direct {
///     fn route(&self, to: &Target, signal: Signal) -> Result<(), RouteError> {
///         if to.creation() != self.other.creation() {
///             return Err(RouteError::NoConnection);
///         }
///         self.other.deliver(self.own, to, signal);
///         Ok(())
///     }
///
///     fn neighbours(&self) -> Vec<Creation> {
///         vec![self.other.creation()]
///     }
/// }
/// ```
pub trait Router: fmt::Debug + Send + Sync + 'static {
    /// Queues `signal` for `to`, which is on another node. Never blocks.
    ///
    /// Only messages ([`Signal::Message`] and [`Signal::Flood`]) and replies ([`Signal::Reply`])
    /// may be refused because the queue is full. All other signals must be queued, because links,
    /// monitors and calls depend on them.
    ///
    /// # Errors
    /// Returns a [`RouteError`] if the signal was not sent.
    fn route(&self, to: &Target, signal: Signal) -> Result<(), RouteError>;

    /// Like [`route`](Self::route). If there is no room and the message [can wait](Encoded::flow),
    /// it is sent later, unless the returned `Waiting` is dropped first.
    ///
    /// # Errors
    /// Returns a [`RouteError`] if the message was not sent and does not wait.
    fn route_message(&self, to: &Target, message: Encoded) -> Result<Option<Waiting>, RouteError> {
        self.route(to, Signal::Message(message)).map(|()| None)
    }

    /// Makes sure that there is a connection to `node`, which is up.
    ///
    /// Called when this node waits for `node`, for example for a reply, but has sent no signal
    /// there that would have opened a connection. Without a connection, this node would not notice
    /// that `node` is lost, and would keep waiting.
    ///
    /// The default implementation does nothing. It is meant for routers that are always connected.
    ///
    /// # Errors
    /// [`RouteError::NoConnection`] if no connection is possible now.
    fn connect(&self, _node: Creation) -> Result<(), RouteError> {
        Ok(())
    }

    /// Returns the nodes to which this one sends floods. In a large cluster, these are only a few
    /// nodes. Each node forwards the floods that it has not seen before, so that they reach all
    /// nodes.
    fn neighbours(&self) -> Vec<Creation>;

    /// Returns the maximum size of a message to another node, in bytes.
    fn message_size_max(&self) -> usize {
        usize::MAX
    }

    /// Returns how many bytes this node may use for messages from other nodes.
    fn memory_budget(&self) -> usize {
        usize::MAX
    }

    /// Returns how long this node can be silent before other nodes consider it down.
    fn silence_max(&self) -> Duration {
        Duration::from_secs(5)
    }

    /// Returns the nodes that are connected to this one now, and may be sending signals to it.
    fn connected(&self) -> Vec<Creation> {
        self.neighbours()
    }
}

/// Why a signal was not sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RouteError {
    /// There is no session with the node.
    #[error("no connection with the node")]
    NoConnection,
    /// The queue of the session is full.
    #[error("the queue to the node is full")]
    Full,
    /// The message is larger than the limit.
    #[error("message of {size} bytes is over the limit of {limit}")]
    TooLarge {
        /// The size of the message in bytes.
        size: usize,
        /// The maximum size of a message in bytes.
        limit: usize,
    },
}

crate::exit_reason_from!(RouteError);

impl From<RouteError> for CallError {
    fn from(error: RouteError) -> Self {
        match error {
            RouteError::NoConnection => Self::NoConnection { sent: false },
            RouteError::Full => Self::Full,
            RouteError::TooLarge { size, limit } => Self::TooLarge { size, limit },
        }
    }
}

/// The router of a node without a cluster. It reaches no other node.
#[derive(Debug)]
pub(crate) struct NoRouter;

impl Router for NoRouter {
    fn route(&self, _to: &Target, _signal: Signal) -> Result<(), RouteError> {
        Err(RouteError::NoConnection)
    }

    fn neighbours(&self) -> Vec<Creation> {
        Vec::new()
    }
}
