//! `CallError`: why a call got no reply.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::exit::ExitReason;
use crate::id::{CallRef, Creation, EncodedKey};

/// The reason why a call got no reply.
///
/// Use [`is_not_executed`](Self::is_not_executed) to check whether the server may have handled the
/// call, and [`retry`](Self::retry) to decide whether to retry it. To get an error that also
/// identifies the message, the server and its node, add `.detailed()` to the end of the call.
///
/// # Errors at a call's deadline
/// If a call's deadline passes before the call can reach its server, the call was not executed.
/// Instead of `Timeout`, it fails with an error that says what it was waiting for:
///
/// | the call was waiting for | error |
/// |---|---|
/// | an unresponsive node that runs the server, or ran it before; or the restart of a distributed child after a node crash | `NoConnection { sent: false }` |
/// | space in a mailbox or in a connection's flow control window; or its turn at an overloaded server | `Full` |
/// | a node to host the entity, or for the server to finish moving or starting | `NoHost` |
/// | the next server to take the name, or the check that the server's node uses the same store | `Draining` |
///
/// noex retries a call with an ID, so the deadline can also pass between two attempts. If any
/// attempt so far may have been executed, the call fails with `Timeout`. Otherwise, it fails
/// with the last attempt's error.
///
/// # Examples
/// ```
/// use noex::CallError;
///
/// fn may_repeat(error: &CallError) -> bool {
///     error.is_not_executed() // a retry can't do the work twice
/// }
///
/// assert!(may_repeat(&CallError::NoProcess));
/// assert!(!may_repeat(&CallError::Timeout));
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CallError {
    /// No reply arrived in time. The server may have handled the call, or may still do so.
    #[error("no reply in time")]
    Timeout,
    /// An inherited deadline has passed. The caller made this call while handling another call, and
    /// passed on that call's deadline.
    #[error("the deadline inherited from an earlier call has passed")]
    DeadlineInherited,
    /// The server is waiting for its caller, directly or through other calls, so none of these
    /// calls can be answered. This error is returned if `fail_on_deadlock` is set for the call or
    /// its [node](crate::LocalNode::fail_on_deadlock). It is also returned in two cases regardless
    /// of that setting:
    ///
    /// - The server is exiting and is waiting for a child that it owns. That child is either the
    ///   caller itself or is waiting for the caller.
    /// - A durable handler awaits a call that it has enqueued. Enqueued calls are not sent until
    ///   the handler's changes are committed.
    #[error("deadlock: the server waits for its caller")]
    Deadlock,
    /// There is no such process, or no process holds the name.
    #[error(
        "no such process; if the server is a distributed child or an entity, call it by its \
         `Global` name or its key, not by a local name"
    )]
    NoProcess,
    /// The server exited before it replied.
    #[error("the server ended before it replied: {0}")]
    Exited(ExitReason),
    /// There is no connection to the server's node. If the call was `sent` before the connection
    /// was lost, the server may have handled it.
    ///
    /// A call to an entity or a distributed child also fails with this error if its deadline passes
    /// while the call is still waiting to be sent to that node.
    #[error("no connection with the server's node")]
    NoConnection {
        /// Whether the call was sent.
        sent: bool,
    },
    /// The server's mailbox is full, or the send queue to its node is full. An overloaded server
    /// also rejects a call with this error if it would not be able to reply in time.
    #[error(
        "the server is overloaded, the mailbox is full, or too much data for its node is still \
         waiting"
    )]
    Full,
    /// The server dropped the reply handle without replying.
    #[error("the server dropped the call without a reply")]
    ReplyDropped,
    /// The server handled the call, but its reply was dropped because too many replies were waiting
    /// to be sent to the caller's node.
    #[error("the server replied, but the queue to the caller's node is full")]
    ReplyQueueFull,
    /// The process called itself, which would deadlock.
    #[error("a process can't call itself")]
    CallingSelf,
    /// The target process is not the type of server that the caller expected.
    #[error("the process is a server of another type")]
    WrongServer,
    /// The message can't be sent to another node, because its type is local-only or it contains a
    /// node-local value.
    #[error(
        "the message is local, or contains a value that can't leave its node, so it can't be sent \
         to another node or stored; if the server can run on any node, remove `local` and \
         `NodeLocal`, and send data"
    )]
    LocalOnly,
    /// The message or the reply can't be encoded, or the reply can't be decoded as the expected
    /// type. The server may have handled the call.
    ///
    /// Encoding stops soon after a size limit, so the size in an error or a log line is a lower
    /// bound.
    ///
    /// # No values in errors
    /// A serialization error names the field and the types, as in
    /// `invalid type: string, expected u64`, but leaves out the value. To see a stored value, use
    /// `noex store show`.
    ///
    /// A map key in a field's path is shown as the number of its entry, as in
    /// `sessions[entry 3].user`. That includes a struct with a flattened field, which serde reads
    /// as a map. In an unknown variant, or in the message of a type's own `Deserialize`, each
    /// string and number of the value becomes `…`. The name of an unknown method is still shown.
    ///
    /// Your data can still appear in an error in two cases:
    ///
    /// - A map key consists only of letters, `_` and `-`, so that it looks like a field name. In an
    ///   encoding error, the key can come from any map. A decoding error only shows the key if the
    ///   map is inside an unknown field, or inside a value that serde buffers, as it does for
    ///   `flatten` and `untagged`.
    /// - Your own serde code puts data in its error. noex doesn't redact errors from a custom
    ///   `Serialize`. In errors from a custom `Deserialize`, it redacts whole input strings, but
    ///   not parts of them.
    #[error("message can't be encoded or decoded: {0}")]
    Codec(Arc<str>),
    /// The message, or the entity key, is larger than the limit.
    #[error("{} of at least {size} bytes is over the limit of {limit}", subject_of(*limit))]
    TooLarge {
        /// The size in bytes, as far as the message or the key was encoded. Encoding stops soon
        /// after the limit.
        size: usize,
        /// The maximum size in bytes.
        limit: usize,
    },
    /// The server's node is shutting down and accepts no new calls, or a distributed child was
    /// still restarting or moving to another node when the call's deadline passed.
    #[error("the server's node is shutting down, or the server is moving or restarting")]
    Draining,
    /// There is no current node: none was started, the code runs outside of a node's tokio runtime
    /// and no node is the default node, or the runtime has several nodes. A node also rejects
    /// messages with this error during the last step of its shutdown.
    #[error(
        "no running node: the node is stopping or has stopped, or none was started with \
         #[noex::main] or Node::start_local(); on another runtime or thread, call \
         node.set_default() first; if the runtime has several nodes, use node.within(..)"
    )]
    NoNode,
    /// No node was ready to run the entity before the call's deadline.
    #[error(
        "no node was ready to run the entity in time; check that a node hosts its type, and can \
         be reached; a private node is only reached from node.within() or noex::spawn"
    )]
    NoHost,
    /// The entity was not started, because its node has reached its entity limit.
    #[error("the entity's node has reached its limit of entities")]
    TooManyEntities,
    /// The server handled the call by forwarding the work or the reply handle, and that step failed
    /// with the inner error.
    ///
    /// A call with an ID also fails with `Forwarded` if one attempt may have been handled and the
    /// retry was then rejected.
    #[error("the call may have been handled, but a later step failed: {0}")]
    Forwarded(Box<Self>),
    /// The server has already handled a call with this ID, but with a different method or different
    /// arguments. This call was not executed.
    #[error("the request id was already used for a call with other arguments")]
    IdReused,
    /// The call with this ID was executed once, but its reply was not stored. Either the server
    /// crashed after a `cx.commit`, or the handler returned without replying.
    #[error("the call was executed, but its reply was not stored")]
    ReplyNotStored,
    /// The receiver does not recognize the call, or can't decode its arguments. No handler has run,
    /// and a node that runs another version of the program may accept the call.
    #[error("the receiver can't decode the call: {0}")]
    NotUnderstood(Arc<str>),
    /// The changes of the call's own handler can't be encoded, exceed a limit, or are not allowed
    /// in a call that only reads. Nothing was stored, and the durable server has exited if the
    /// handler ran.
    #[error("the call can't be committed: {0}")]
    NotCommitted(Arc<str>),
}

crate::exit_reason_from!(CallError);

impl CallError {
    /// Returns the error of a call whose reply is over the limit. It is not `TooLarge`, which would
    /// mean that the server did not handle the call.
    pub(super) fn reply_too_large(size: usize, limit: usize) -> Self {
        let text = format!("the reply of at least {size} bytes is over the limit of {limit}");
        Self::Codec(text.into())
    }

    /// Returns the name of the variant in snake case, as it appears in metrics.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Timeout => "timeout",
            Self::DeadlineInherited => "deadline_inherited",
            Self::Deadlock => "deadlock",
            Self::NoProcess => "no_process",
            Self::Exited(_) => "exited",
            Self::NoConnection { .. } => "no_connection",
            Self::Full => "full",
            Self::ReplyDropped => "reply_dropped",
            Self::ReplyQueueFull => "reply_queue_full",
            Self::CallingSelf => "calling_self",
            Self::WrongServer => "wrong_server",
            Self::LocalOnly => "local_only",
            Self::Codec(_) => "codec",
            Self::TooLarge { .. } => "too_large",
            Self::Draining => "draining",
            Self::NoNode => "no_node",
            Self::NoHost => "no_host",
            Self::TooManyEntities => "too_many_entities",
            Self::Forwarded(_) => "forwarded",
            Self::IdReused => "id_reused",
            Self::ReplyNotStored => "reply_not_stored",
            Self::NotUnderstood(_) => "not_understood",
            Self::NotCommitted(_) => "not_committed",
        }
    }

    /// Adapts the error to a call that a server may already have handled: an error that means "not
    /// executed" is wrapped in `Forwarded`.
    #[doc(hidden)]
    #[must_use]
    pub fn forwarded(self) -> Self {
        if self.is_not_executed() {
            Self::Forwarded(Box::new(self))
        } else {
            self
        }
    }

    /// Returns `true` for [`NotUnderstood`](Self::NotUnderstood).
    #[must_use]
    pub const fn is_not_understood(&self) -> bool {
        matches!(self, Self::NotUnderstood(_))
    }

    /// Returns `true` if the server definitely did not handle the call. `false` means that the
    /// server may have handled it.
    #[must_use]
    pub const fn is_not_executed(&self) -> bool {
        match self {
            Self::NoProcess
            | Self::Full
            | Self::CallingSelf
            | Self::WrongServer
            | Self::LocalOnly
            | Self::TooLarge { .. }
            | Self::Draining
            | Self::NoNode
            | Self::NoHost
            | Self::TooManyEntities
            | Self::IdReused
            | Self::NotUnderstood(_)
            | Self::NoConnection { sent: false } => true,
            Self::Timeout
            | Self::DeadlineInherited
            | Self::Deadlock
            | Self::Exited(_)
            | Self::NoConnection { sent: true }
            | Self::ReplyDropped
            | Self::ReplyQueueFull
            | Self::Forwarded(_)
            | Self::ReplyNotStored
            | Self::NotCommitted(_)
            | Self::Codec(_) => false,
        }
    }
}

/// Returns what a `TooLarge` with this limit is about. The limit of a message is at least 64 KiB,
/// so it is never that of a key.
///
/// The rare errors for a target's name and for too many reply handles have the same limit as a key,
/// so they say "key" too.
const fn subject_of(limit: usize) -> &'static str {
    if limit == EncodedKey::SIZE_MAX {
        "key"
    } else {
        "message"
    }
}

/// Where to send the reply to a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReplyAddress {
    /// The node of the caller.
    pub node: Creation,
    /// The number of the call on that node.
    pub call: CallRef,
}

impl ReplyAddress {
    /// Creates the address of `call` on `node`.
    #[must_use]
    pub const fn new(node: Creation, call: CallRef) -> Self {
        Self { node, call }
    }
}
