//! `ProcessInfo`: a snapshot of a process, taken from outside.

use std::any::Any;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::role::Role;
use super::{MessageKind, TracedMessage};
use crate::call::{CallError, ReplyFuture, SkippedCalls};
use crate::event::EventKind;
use crate::id::Pid;
use crate::mailbox::Info;
use crate::node::LocalNode;
use crate::process::{AnyProcess, Keep, Keeping, KeptMessage, SpawnOptions, current_pid};

/// A snapshot of a process, like `process_info` in OTP. Taking a snapshot needs no cooperation from
/// the process, so it works even if the process is busy or blocked. If the process is running, the
/// fields may be read at slightly different times.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProcessInfo {
    /// The pid of the process.
    pub pid: Pid,
    /// The local names of the process.
    pub names: Vec<Arc<str>>,
    /// The type of the server, or `None` if the process is not a server.
    pub server: Option<&'static str>,
    /// What the process is doing.
    pub status: Status,
    /// The kind of the message that the process is handling, or that it handled last.
    pub last_message: Option<MessageKind>,
    /// The state of the mailbox.
    pub mailbox: MailboxInfo,
    /// The linked processes.
    pub links: Vec<Pid>,
    /// The processes that this process monitors, with one entry per monitor.
    pub monitors: Vec<Pid>,
    /// The processes that monitor this process, with one entry per monitor. A monitor created
    /// outside of any process is listed under the pid of the node that created it.
    pub monitored_by: Vec<Pid>,
    /// Whether the process receives exit signals as messages.
    pub trap_exit: bool,
    /// The process that this process was linked to at startup. If there was no link, the parent is
    /// the process that started this process, provided that both are on the same node.
    pub parent: Option<Pid>,
    /// Whether the process was started with a link. A process that was started without a link is
    /// stopped directly by the node during shutdown.
    pub started_linked: bool,
    /// Whether the messages that the process receives are [traced](LocalNode::trace).
    pub traced: bool,
    /// The last 20 messages that the process received while it was traced, newest first.
    pub traced_messages: Vec<TracedMessage>,
    /// How long the process has been running.
    pub uptime: Duration,
}

/// What a process is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Status {
    /// The process is waiting for a message.
    Waiting,
    /// The process is handling a message, is about to take the next one, or is busy with something
    /// else.
    Handling,
    /// The process is [suspended](LocalNode::suspend), so new messages stay in its mailbox.
    Suspended,
    /// The process is about to exit.
    Exiting,
}

/// The state of a mailbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MailboxInfo {
    /// The number of waiting messages.
    pub len: usize,
    /// The size of the waiting messages in bytes. For messages from this node, this excludes heap
    /// memory that they own, such as the contents of a `String`.
    pub bytes: usize,
    /// The largest number of messages that have been queued at one time.
    pub high_water: usize,
    /// The maximum number of queued messages, or `None` if there is no limit.
    pub capacity: Option<usize>,
    /// The number of messages that were dropped because the mailbox was full.
    pub dropped: u64,
    /// The number of messages that the process has taken out of its mailbox.
    pub handled: u64,
    /// The number of calls that the process took out of its mailbox, but skipped because the caller
    /// was no longer waiting. These calls are included in `handled`.
    pub skipped_calls: SkippedCalls,
}

impl LocalNode {
    /// Returns the process that `pid`, a running process of this node, was linked to at its start.
    #[doc(hidden)]
    #[must_use]
    pub fn parent_of(&self, pid: Pid) -> Option<Pid> {
        self.process(pid)?.parent()
    }

    /// Returns a snapshot of `pid`, a process on this node, even if the process is busy or blocked.
    /// Returns `None` if the process is not running.
    ///
    /// # Examples
    /// ```
    /// use noex::inspect::Status;
    /// use noex::prelude::*;
    /// # struct Counter(u64);
    /// # #[noex::server]
    /// # impl Counter {
    /// #     fn init(start: u64) -> Self { Self(start) }
    /// #     #[call] fn get(&self) -> u64 { self.0 }
    /// #     #[cast] fn add(&mut self, by: u64) { self.0 += by; }
    /// # }
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let node = Node::start_local().await;
    /// let counter = Counter::start(0).name("counter").await?;
    /// node.local().suspend(counter.pid());
    /// counter.add(1)?;
    ///
    /// let info = node.local().process_info(counter.pid()).ok_or("it has ended")?;
    /// assert_eq!(*info.names[0], *"counter");
    /// assert_eq!((info.status, info.mailbox.len), (Status::Suspended, 1));
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn process_info(&self, pid: Pid) -> Option<ProcessInfo> {
        let process = self.process(pid)?;
        let relations = process.relations().lock().snapshot();
        let origin = process.origin();
        Some(ProcessInfo {
            pid,
            names: relations.names,
            server: origin.process_type().server_type(),
            status: process.status(),
            last_message: process.mailbox().header.last_kind.get(),
            mailbox: process.mailbox().info(),
            links: relations.links,
            monitors: relations.monitors,
            monitored_by: relations.monitored_by,
            trap_exit: relations.trap_exit,
            parent: process.parent().or_else(|| origin.parent(self)),
            started_linked: origin.is_linked(),
            traced: process.mailbox().header.is_traced(),
            traced_messages: process.mailbox().traced_messages(),
            uptime: process.age(),
        })
    }

    /// Returns the parts of [`process_info`](Self::process_info) that say how busy a process is.
    #[doc(hidden)]
    #[must_use]
    pub fn load_of(&self, pid: Pid) -> Option<(Status, MailboxInfo)> {
        let process = self.process(pid)?;
        Some((process.status(), process.mailbox().info()))
    }
}

impl dyn AnyProcess {
    pub(crate) fn role(&self) -> Role {
        self.origin().process_type().role
    }

    /// Returns `true` if the process takes messages although it may be waiting for replies.
    pub(crate) fn is_waiting_for_events(&self) -> bool {
        self.origin().process_type().has_events && self.status() == Status::Waiting
    }

    pub(super) fn status(&self) -> Status {
        let mailbox = self.mailbox();
        if mailbox.is_closed() || mailbox.header.is_asked_to_exit() {
            Status::Exiting
        } else if mailbox.header.is_suspended() {
            Status::Suspended
        } else if mailbox.header.is_receiver_waiting() {
            Status::Waiting
        } else {
            Status::Handling
        }
    }
}

/// How long a [`ProcessState`] waits for the answer by default.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(5);

/// A future that asks a process for its state. Created by [`LocalNode::process_state`]. The output
/// is `None` if the process does not expose its state.
///
/// # Errors
/// - [`CallError::NoProcess`] if the process is not running.
/// - [`CallError::Exited`] if the process exited before answering.
/// - [`CallError::CallingSelf`] if a process requests its own state.
/// - [`CallError::Timeout`] if the process was still handling a message when the timeout expired.
///
/// # Cancel safety
/// Dropping the future discards the answer.
#[derive(Debug)]
#[must_use = "a future does nothing unless it is awaited"]
pub struct ProcessState {
    node: LocalNode,
    pid: Pid,
    timeout: Duration,
    answer: Option<ReplyFuture<Option<String>>>,
}

impl LocalNode {
    /// Asks `pid`, a process on this node, for its state as readable text. The request bypasses the
    /// queue, so it only has to wait until the process finishes its current message. A
    /// [suspended](Self::suspend) process also responds.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    /// use noex::process::{Incoming, SpawnOptions};
    ///
    /// # #[tokio::main(flavor = "current_thread")] async fn main() {
    /// let node = Node::start_local().await;
    /// let local = node.local();
    /// let process = local.spawn::<(), _, _>(SpawnOptions::default(), |mut mailbox| async move {
    ///     loop {
    ///         if let Incoming::Info(info) = mailbox.recv().await
    ///             && let Info::Describe(reply) = *info
    ///         {
    ///             reply.send(Some("well".into()));
    ///         }
    ///     }
    /// });
    /// let state = local.process_state(process.pid()).await.unwrap();
    /// assert_eq!(state.as_deref(), Some("well"));
    /// # }
    /// ```
    pub fn process_state(&self, pid: Pid) -> ProcessState {
        ProcessState {
            node: self.clone(),
            pid,
            timeout: TIMEOUT_DEFAULT,
            answer: None,
        }
    }
}

impl ProcessState {
    /// Sets how long to wait for the answer. The default is 5 s.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    fn ask(&self, cx: &Context<'_>) -> Result<ReplyFuture<Option<String>>, CallError> {
        if current_pid() == Some(self.pid) {
            return Err(CallError::CallingSelf);
        }
        let process = self.node.process(self.pid).ok_or(CallError::NoProcess)?;
        let (answer, reply, _guard) = ReplyFuture::new(&self.node, self.timeout, cx.waker());
        if process.post_urgent(Info::Describe(reply)) {
            Ok(answer)
        } else {
            Err(CallError::NoProcess)
        }
    }
}

impl Future for ProcessState {
    type Output = Result<Option<String>, CallError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let mut answer = match self.answer.take() {
            Some(answer) => answer,
            None => self.ask(cx)?,
        };
        if let Poll::Ready(state) = Pin::new(&mut answer).poll(cx) {
            return Poll::Ready(match state {
                // The process dropped the request, because it does not show its state.
                Err(CallError::ReplyDropped) => Ok(None),
                state => state,
            });
        }
        self.answer = Some(answer);
        Poll::Pending
    }
}

/// Inspection data shared by all processes of one type: the server's type name, and functions that
/// return the kind and the name of a message. This data is set when a process is spawned.
#[derive(Debug, Clone, Copy)]
pub struct ProcessType {
    server: Option<fn() -> &'static str>,
    kind: fn(&dyn Any) -> MessageKind,
    pub(super) name: fn(&dyn Any) -> Option<&'static str>,
    pub(super) state_size: usize,
    /// What to report if an exit signal skips the `terminate` method. `None` if there is none.
    pub(crate) skipped_terminate: Option<EventKind>,
    /// Whether the process polls futures of the program while it waits for a message.
    pub(crate) has_events: bool,
    /// Whether a stop moves or stores the state.
    pub(crate) keeps_state: bool,
    role: Role,
    /// Set for a supervised child.
    pub(crate) keeping: Option<Keeping>,
}

impl ProcessType {
    /// A process that is not a server.
    pub const PLAIN: Self = Self {
        server: None,
        kind: |_| MessageKind::Message,
        name: |_| None,
        state_size: 0,
        skipped_terminate: None,
        has_events: false,
        keeps_state: false,
        role: Role::Program,
        keeping: None,
    };

    /// A server with the state `S`. `kind` returns the kind of a message, and `name` its name. They
    /// are only called with messages of the type that the process takes.
    #[doc(hidden)]
    #[must_use]
    pub const fn server<S>(
        kind: fn(&dyn Any) -> MessageKind,
        name: fn(&dyn Any) -> Option<&'static str>,
    ) -> Self {
        Self {
            server: Some(std::any::type_name::<S>),
            state_size: size_of::<S>(),
            kind,
            name,
            skipped_terminate: None,
            has_events: false,
            keeps_state: false,
            role: Role::Program,
            keeping: None,
        }
    }

    /// Sets what the server is for.
    #[doc(hidden)]
    #[must_use]
    pub const fn with_role(mut self, role: Role) -> Self {
        self.role = role;
        self
    }

    /// Sets the event to report if an exit signal skips the `terminate` method of the server.
    #[doc(hidden)]
    #[must_use]
    pub const fn with_terminate(mut self, if_skipped: Option<EventKind>) -> Self {
        self.skipped_terminate = if_skipped;
        self
    }

    /// Sets whether a stop moves or stores the state of the server.
    #[doc(hidden)]
    #[must_use]
    pub const fn with_kept_state(mut self, keeps_state: bool) -> Self {
        self.keeps_state = keeps_state;
        self
    }

    /// Returns the type of such a server under a supervisor, which passes its mailbox on.
    #[doc(hidden)]
    #[must_use]
    pub const fn supervised<M: KeptMessage>(&self, keep: Keep) -> Self {
        Self {
            keeping: Some(Keeping::of::<M>(keep)),
            ..*self
        }
    }

    /// Returns `other`, unless this is the type of a supervised child.
    #[doc(hidden)]
    #[must_use]
    pub const fn supervised_or(&'static self, other: &'static Self) -> &'static Self {
        if self.keeping.is_some() { self } else { other }
    }

    /// Sets whether the server waits for events of its own.
    #[doc(hidden)]
    #[must_use]
    pub const fn with_events(mut self, has_events: bool) -> Self {
        self.has_events = has_events;
        self
    }

    pub(crate) fn server_type(&self) -> Option<&'static str> {
        self.server.map(|name| name())
    }

    pub(crate) fn kind_of(&self, message: &dyn Any) -> MessageKind {
        (self.kind)(message)
    }
}

/// The facts about a process that are fixed when it starts. Kept small, because every process has
/// one.
#[derive(Debug)]
pub(crate) struct Origin {
    process_type: &'static ProcessType,
    /// The serial number of the parent, or 0 if it is not a process of the same node, shifted left by
    /// one. The lowest bit tells whether the process was started with a link.
    parent: u64,
}

impl Origin {
    pub(crate) fn new(node: &LocalNode, options: &SpawnOptions) -> Self {
        let parent = options
            .link
            .or_else(current_pid)
            .filter(|pid| pid.creation() == node.creation());
        Self {
            process_type: options.process_type,
            parent: parent.map_or(0, Pid::serial) << 1 | u64::from(options.link.is_some()),
        }
    }

    pub(crate) const fn process_type(&self) -> &'static ProcessType {
        self.process_type
    }

    pub(crate) const fn is_linked(&self) -> bool {
        self.parent & 1 == 1
    }

    /// Returns the process that this one was linked with when it was started, or else the process
    /// that started it. Returns `None` if that is not on the same node.
    pub(crate) fn parent(&self, node: &LocalNode) -> Option<Pid> {
        match self.parent >> 1 {
            0 => None,
            serial => Some(Pid::new(node.creation(), serial)),
        }
    }
}
