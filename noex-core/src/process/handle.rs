//! `Process`: the shared state of a process, used by its node and by references to it.

use std::any::Any;
use std::fmt;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;

use super::SpawnOptions;
use super::relations::Relations;
use super::scope::is_current;
use crate::call::{Inbound, ReplyFuture, ReplyTo};
use crate::exit::ExitReason;
use crate::id::{Creation, EncodedKey, Pid};
use crate::inspect::{Inspectable, MessageKind, Origin};
use crate::mailbox::{Info, Mailbox, Observers, PushError};
use crate::node::{Ended, LocalNode};

/// A process that takes messages of type `M`: its pid, its mailbox and its relations.
///
/// References stay valid after the process has ended. Its mailbox is then closed and empty.
///
/// # Examples
/// ```
/// use noex::prelude::*;
/// use noex::process::{Incoming, SpawnOptions};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let node = Node::start_local().await;
/// let process = node.local().spawn(SpawnOptions::default(), |mut mailbox| async move {
///     if let Incoming::Message(name) = mailbox.recv().await {
///         println!("Hello {name}");
///     }
///     ExitReason::Normal
/// });
/// assert!(process.mailbox().push("Ann").is_ok());
/// assert_eq!(process.ended().await, ExitReason::Normal);
/// # Ok(())
/// # }
/// ```
pub struct Process<M> {
    serial: u64,
    node: LocalNode,
    mailbox: Mailbox<M>,
    relations: Mutex<Relations>,
    origin: Origin,
    /// The key, if the process is keyed. Its table has it too, but a log line can't ask
    /// the table, because the code that logs may hold its lock.
    pub(super) key: Option<Box<EncodedKey>>,
}

impl<M> Process<M> {
    /// Returns the key of the process, if it is that of an entity.
    #[doc(hidden)]
    #[must_use]
    pub fn encoded_key(&self) -> Option<&EncodedKey> {
        self.key.as_deref()
    }

    /// Returns the pid of the process.
    #[must_use]
    pub fn pid(&self) -> Pid {
        Pid::new(self.node.creation(), self.serial)
    }
}

impl<M: Send + 'static> Process<M> {
    pub(crate) fn new(pid: Pid, node: LocalNode, options: SpawnOptions) -> Self {
        let origin = Origin::new(&node, &options);
        let mailbox = Mailbox::new(options.capacity, options.overflow);
        if let Some(parent) = options.link
            && origin.parent(&node).is_none()
        {
            mailbox.set_remote_parent(parent);
        }
        Self {
            serial: pid.serial(),
            relations: Mutex::new(Relations::since(node.uptime())),
            node,
            mailbox,
            origin,
            key: None,
        }
    }

    /// Returns the node that the process runs on.
    #[must_use]
    pub const fn node(&self) -> &LocalNode {
        &self.node
    }

    /// Returns the process that this one was linked with when it was started, if any.
    #[must_use]
    pub fn parent(&self) -> Option<Pid> {
        if !self.origin.is_linked() {
            return None;
        }
        let local = self.origin.parent(&self.node);
        local.or_else(|| self.mailbox.remote_parent())
    }

    /// Waits until the process has ended, and returns its exit reason. Also works if it has already
    /// ended.
    pub fn ended(&self) -> Ended {
        Ended::of_process(self)
    }

    /// Asks the process to stop after it has handled all earlier messages. The future waits for the
    /// exit reason, and returns [`ExitReason::NoProcess`] if the process has already ended.
    pub fn stop(
        &self,
        reason: ExitReason,
        timeout: Duration,
        caller: &Waker,
    ) -> ReplyFuture<ExitReason> {
        let (ended, observer, _guard) = ReplyFuture::new(&self.node, timeout, caller);
        if let Err(observer) = self.mailbox.stop(reason, observer) {
            observer.send_now(ExitReason::NoProcess);
        }
        ended
    }

    /// Records the kind of the message that the process handles, for inspection.
    #[doc(hidden)]
    #[inline]
    pub fn note_kind(&self, kind: MessageKind) {
        self.mailbox.last_kind().set(kind);
    }

    /// Like [`note_kind`](Self::note_kind), but ignores requests for the state of the process, so
    /// that the kind of the last real message stays visible.
    #[doc(hidden)]
    pub fn note_info(&self, info: &Info) {
        if !matches!(info, Info::Describe(_)) {
            self.note_kind(MessageKind::of_info(info));
        }
    }

    pub(crate) const fn origin(&self) -> &Origin {
        &self.origin
    }

    /// Returns `true` if the running code belongs to this process.
    #[doc(hidden)]
    #[must_use]
    pub fn is_current(&self) -> bool {
        is_current(self)
    }

    /// Returns the mailbox of the process.
    #[must_use]
    pub const fn mailbox(&self) -> &Mailbox<M> {
        &self.mailbox
    }
}

impl<M> fmt::Debug for Process<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Process({})", self.pid())
    }
}

/// A process as its node sees it, independent of the type of its messages.
pub(crate) trait AnyProcess: Inspectable + Any + Send + Sync {
    fn pid(&self) -> Pid;
    fn key(&self) -> Option<&EncodedKey>;
    /// Whether the process was started without a link. The node itself stops such a process when it
    /// shuts down.
    fn is_root(&self) -> bool;
    fn relations(&self) -> &Mutex<Relations>;
    fn post(&self, info: Info) -> bool;
    fn post_urgent(&self, info: Info) -> bool;
    fn post_encoded(&self, message: Box<Inbound>) -> Result<(), PushError<Box<Inbound>>>;
    fn post_flood(&self, from: Creation, payload: Bytes) -> bool;
    fn node(&self) -> &LocalNode;
    /// Sends the exit reason to `observer`, as soon as the process has ended.
    fn observe_end(&self, observer: ReplyTo<ExitReason>);
    /// Records the exit reason, and returns the observers that must be notified. The process must
    /// already have been removed from the node's table.
    fn end(&self, reason: &ExitReason) -> Observers;
    fn request_exit(&self, reason: ExitReason);
    fn require_lease(&self);
    /// Returns the flags of the pending control requests.
    fn control_flags(&self) -> u8;
    fn take_exit(&self) -> Option<ExitReason>;
    /// Records that the process dropped a reply handle without a reply.
    fn set_unanswered(&self);
    /// Sets the waker of the process's task.
    fn bind_task(&self, waker: &Waker);
    /// Closes the mailbox and drops the messages that are left in it.
    fn close(&self);
    fn into_any(self: Arc<Self>) -> Arc<dyn Any + Send + Sync>;
}

impl<M: Send + 'static> AnyProcess for Process<M> {
    fn pid(&self) -> Pid {
        self.pid()
    }

    fn key(&self) -> Option<&EncodedKey> {
        self.key.as_deref()
    }

    fn is_root(&self) -> bool {
        !self.origin.is_linked()
    }

    fn relations(&self) -> &Mutex<Relations> {
        &self.relations
    }

    fn post(&self, info: Info) -> bool {
        self.mailbox.push_info(info)
    }

    fn post_urgent(&self, info: Info) -> bool {
        self.mailbox.push_urgent(info)
    }

    fn post_encoded(&self, message: Box<Inbound>) -> Result<(), PushError<Box<Inbound>>> {
        self.mailbox.push_encoded(message)
    }

    fn post_flood(&self, from: Creation, payload: Bytes) -> bool {
        self.mailbox.push_flood(from, payload)
    }

    fn node(&self) -> &LocalNode {
        &self.node
    }

    fn observe_end(&self, observer: ReplyTo<ExitReason>) {
        if let Err((observer, reason)) = self.mailbox.observe_end(observer) {
            observer.send_now(reason);
        }
    }

    fn end(&self, reason: &ExitReason) -> Observers {
        self.mailbox.end(reason)
    }

    fn request_exit(&self, reason: ExitReason) {
        self.mailbox.request_exit(reason);
    }

    fn require_lease(&self) {
        self.mailbox.require_lease();
    }

    fn control_flags(&self) -> u8 {
        self.mailbox.control_flags()
    }

    fn take_exit(&self) -> Option<ExitReason> {
        self.mailbox.take_exit()
    }

    fn set_unanswered(&self) {
        self.mailbox.set_unanswered();
    }

    fn bind_task(&self, waker: &Waker) {
        self.mailbox.bind_task(waker);
    }

    fn close(&self) {
        drop(self.mailbox.close());
    }

    fn into_any(self: Arc<Self>) -> Arc<dyn Any + Send + Sync> {
        self
    }
}

impl dyn AnyProcess {
    pub(crate) fn age(&self) -> Duration {
        let started = self.relations().lock().started();
        self.node().uptime().saturating_sub(started)
    }

    /// Returns the address that identifies the process in a [`CallEdge`](crate::call::CallEdge).
    pub(crate) fn addr(&self) -> usize {
        std::ptr::from_ref(self).addr()
    }
}

impl fmt::Debug for dyn AnyProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Process({})", self.pid())
    }
}
