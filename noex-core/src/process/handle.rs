//! `Process`: the shared state of a process, used by its node and by references to it.

use std::any::Any;
use std::fmt;
use std::sync::Arc;
use std::task::Context;
use std::task::Waker;
use std::time::Duration;

use parking_lot::Mutex;

use super::SpawnOptions;
use super::relations::Relations;
use super::scope::current_process_addr;
use crate::call::{CallEdge, ReplyFuture, ReplyTo, Wait};
use crate::exit::ExitReason;
use crate::id::{EncodedKey, Pid};
use crate::inspect::{MessageKind, Origin};
use crate::mailbox::{AnyMailbox, Info, Mailbox, Overload, PushError, RoomClaim};
use crate::node::{Ended, LocalNode};

/// A process that receives messages of type `M`. Holds its pid, mailbox, links and monitors.
///
/// References to a `Process` stay valid after the process has exited, but its mailbox is then
/// closed and empty.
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
    pub(super) header: ProcessHeader,
    mailbox: Mailbox<M>,
}

/// The part of a [`Process`] that does not depend on the type of its messages.
pub(crate) struct ProcessHeader {
    serial: u64,
    pub(super) node: LocalNode,
    relations: Mutex<Relations>,
    origin: Origin,
    /// The key, if the process is keyed. Its table has it too, but a log line can't ask
    /// the table, because the code that logs may hold its lock.
    key: Option<Box<EncodedKey>>,
}

impl<M> Process<M> {
    /// Returns the key of the process, if it is that of an entity.
    #[doc(hidden)]
    #[must_use]
    pub fn encoded_key(&self) -> Option<&EncodedKey> {
        self.header.key()
    }

    /// Returns the pid of the process.
    #[must_use]
    pub fn pid(&self) -> Pid {
        self.header.pid()
    }
}

impl<M: Send + 'static> Process<M> {
    /// Creates a process with the next pid of `node`. The node does not know it yet.
    pub(super) fn new(
        node: &LocalNode,
        options: &SpawnOptions,
        key: Option<EncodedKey>,
    ) -> Arc<Self> {
        let process = Arc::new(Self {
            header: ProcessHeader::new(node, options, key),
            mailbox: Mailbox::new(options.capacity, options.overflow),
        });
        process.as_any().keep_remote_parent(options);
        process
    }

    /// Returns the node that the process runs on.
    #[must_use]
    pub const fn node(&self) -> &LocalNode {
        &self.header.node
    }

    /// Returns the process that this process was linked to at startup, if any.
    #[must_use]
    pub fn parent(&self) -> Option<Pid> {
        self.as_any().parent()
    }

    /// Waits until the process has exited, and returns its exit reason. This also works if the
    /// process has already exited.
    pub fn ended(&self) -> Ended {
        Ended::of_process(self)
    }

    /// Asks the process to stop after it has handled all earlier messages. The future resolves to
    /// the exit reason, or to [`ExitReason::NoProcess`] if the process has already exited.
    pub fn stop(
        &self,
        reason: ExitReason,
        timeout: Duration,
        caller: &Waker,
    ) -> ReplyFuture<ExitReason> {
        self.as_any().stop(reason, timeout, caller)
    }

    /// Records the kind of the message that the process handles, for inspection.
    #[doc(hidden)]
    #[inline]
    pub fn note_kind(&self, kind: MessageKind) {
        self.mailbox.header().last_kind.set(kind);
    }

    /// Like [`note_kind`](Self::note_kind), but ignores requests for the state of the process, so
    /// that the kind of the last real message stays visible.
    #[doc(hidden)]
    pub fn note_info(&self, info: &Info) {
        self.mailbox.header().last_kind.set_info(info);
    }

    /// Returns `true` if the running code belongs to this process.
    #[doc(hidden)]
    #[must_use]
    pub fn is_current(&self) -> bool {
        current_process_addr() == std::ptr::from_ref(self).addr()
    }

    /// Returns the mailbox of the process.
    #[must_use]
    pub const fn mailbox(&self) -> &Mailbox<M> {
        &self.mailbox
    }

    /// Returns what refuses the calls that the process can't answer in time.
    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub const fn overload(&self) -> Overload<'_> {
        Overload::new(&self.header, self.mailbox.as_any())
    }

    pub(crate) const fn as_any(&self) -> &dyn AnyProcess {
        self
    }

    /// Like [`LocalNode::post`], without a lookup.
    #[doc(hidden)]
    pub fn post(&self, info: Info) -> bool {
        self.as_any().post(info)
    }

    /// Queues a message after those of the senders that have waited longer. If there is no room for
    /// it, sets `claim`, and wakes the task of `cx` at its turn. Dropping the claim ends the wait.
    ///
    /// # Errors
    /// Returns the message if it has to wait, or the process has exited.
    #[doc(hidden)]
    pub fn poll_push(
        &self,
        kind: MessageKind,
        message: M,
        claim: &mut Option<RoomClaim>,
        cx: &Context<'_>,
    ) -> Result<(), PushError<M>> {
        let mailbox = self.mailbox();
        let pushed = mailbox.push_in_turn(kind, message, claim.as_ref());
        if matches!(pushed, Err(PushError::Full(_))) {
            let node = Some(self.node());
            mailbox.as_any().wait_for_room(claim, cx.waker(), node);
        } else {
            *claim = None;
        }
        pushed
    }
}

impl<M> fmt::Debug for Process<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Process({})", self.pid())
    }
}

impl ProcessHeader {
    #[inline]
    fn new(node: &LocalNode, options: &SpawnOptions, key: Option<EncodedKey>) -> Self {
        Self {
            serial: node.next_pid().serial(),
            node: node.clone(),
            relations: Mutex::new(Relations::since(node.uptime())),
            origin: Origin::new(node, options),
            key: key.map(Box::new),
        }
    }

    #[inline]
    pub(crate) const fn node(&self) -> &LocalNode {
        &self.node
    }

    #[inline]
    pub(crate) fn pid(&self) -> Pid {
        Pid::new(self.node.creation(), self.serial)
    }

    /// Takes no lock, and so knows no parent on another node.
    #[inline]
    pub(super) fn is_or_is_child_of(&self, pid: Pid) -> bool {
        self.pid() == pid
            || (self.origin.is_linked() && self.origin.parent(&self.node) == Some(pid))
    }

    #[inline]
    fn key(&self) -> Option<&EncodedKey> {
        self.key.as_deref()
    }
}

/// A process as its node sees it, independent of the type of its messages. The trait is compiled
/// for each of these types, so most methods are those of `dyn AnyProcess`.
pub(crate) trait AnyProcess: Any + Send + Sync {
    fn header(&self) -> &ProcessHeader;
    fn mailbox(&self) -> AnyMailbox<'_>;
    /// Closes the mailbox and drops the messages that are left in it.
    fn close(&self);
}

impl<M: Send + 'static> AnyProcess for Process<M> {
    fn header(&self) -> &ProcessHeader {
        &self.header
    }

    fn mailbox(&self) -> AnyMailbox<'_> {
        self.mailbox.as_any()
    }

    fn close(&self) {
        let _left = self.mailbox.close();
    }
}

impl dyn AnyProcess {
    #[inline]
    pub(crate) fn pid(&self) -> Pid {
        self.header().pid()
    }

    #[inline]
    pub(crate) fn node(&self) -> &LocalNode {
        &self.header().node
    }

    pub(crate) fn key(&self) -> Option<&EncodedKey> {
        self.header().key()
    }

    pub(crate) fn origin(&self) -> &Origin {
        &self.header().origin
    }

    pub(crate) fn relations(&self) -> &Mutex<Relations> {
        &self.header().relations
    }

    /// Whether the process was started without a link. The node itself stops such a process when it
    /// shuts down.
    pub(crate) fn is_root(&self) -> bool {
        !self.origin().is_linked()
    }

    pub(crate) fn has_remote_parent(&self) -> bool {
        self.parent()
            .is_some_and(|parent| parent.creation() != self.node().creation())
    }

    pub(crate) fn parent(&self) -> Option<Pid> {
        let header = self.header();
        if !header.origin.is_linked() {
            return None;
        }
        let local = header.origin.parent(&header.node);
        local.or_else(|| self.mailbox().remote_parent())
    }

    pub(crate) fn post(&self, info: Info) -> bool {
        if let Info::Stop(reason) = &info {
            self.refuse_late_casts(reason);
        }
        self.mailbox().push_info(info)
    }

    /// Called before a request to stop with `reason` is queued. A server then refuses casts, unless
    /// its next process would get them.
    pub(crate) fn refuse_late_casts(&self, reason: &ExitReason) {
        if !self.is_server() || self.key().is_some() {
            return;
        }
        if !self.is_kept_after(reason) {
            self.mailbox().refuse_late_casts();
        }
    }

    pub(crate) fn is_server(&self) -> bool {
        self.origin().process_type().server_type().is_some()
    }

    pub(crate) fn post_urgent(&self, info: Info) -> bool {
        self.mailbox().push_urgent(info)
    }

    /// Sends the exit reason to `observer`, as soon as the process has ended.
    pub(crate) fn observe_end(&self, observer: ReplyTo<ExitReason>) {
        if let Err((observer, reason)) = self.mailbox().observe_end(observer) {
            observer.send_now(reason);
        }
    }

    /// Returns the flags of the pending control requests.
    #[inline]
    pub(crate) fn control_flags(&self) -> u8 {
        self.mailbox().header.control_flags()
    }

    pub(crate) fn age(&self) -> Duration {
        let started = self.relations().lock().started();
        self.node().uptime().saturating_sub(started)
    }

    /// Returns the address that identifies the process in a [`CallEdge`](crate::call::CallEdge).
    pub(crate) fn addr(&self) -> usize {
        std::ptr::from_ref(self).addr()
    }

    fn stop(
        &self,
        reason: ExitReason,
        timeout: Duration,
        caller: &Waker,
    ) -> ReplyFuture<ExitReason> {
        let edge = CallEdge::of_wait(self.addr());
        let (ended, observer, _guard) =
            ReplyFuture::with_edge(edge, self.node(), Wait::For(timeout), caller);
        self.refuse_late_casts(&reason);
        if let Err(observer) = self.mailbox().stop(reason, observer) {
            observer.send_now(ExitReason::NoProcess);
        }
        ended
    }

    /// Records the parent of a new process if it is on another node, because an [`Origin`] has no
    /// room for that.
    #[inline]
    fn keep_remote_parent(&self, options: &SpawnOptions) {
        if let Some(parent) = options.link
            && self.origin().parent(self.node()).is_none()
        {
            self.mailbox().set_remote_parent(parent);
        }
    }
}

impl fmt::Debug for dyn AnyProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Process({})", self.pid())
    }
}
