//! Inspection of running servers, with methods of [`ServerRef`].

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use noex_core::inspect::{MessageKind, ProcessInfo, ProcessType};
use noex_core::process::Keep;
use noex_core::process::Process;
use noex_core::{CallError, EventKind, LocalNode, Pid};

use crate::calls::stats::{UNNAMED, variant_name};
use crate::durable::is_durable;
use crate::run::request::Plain;
use crate::{GenServer, Request, ServerRef};

/// Inspects a server on this node. Created by [`ServerRef::inspect`].
///
/// # Examples
/// ```
/// use noex::inspect::Status;
/// use noex::prelude::*;
///
/// #[derive(Debug)]
/// struct Counter(u64);
///
/// #[noex::server(debug)]
/// impl Counter {
///     fn init(start: u64) -> Self {
///         Self(start)
///     }
///
///     #[call]
///     fn get(&self) -> u64 {
///         self.0
///     }
///
///     #[cast]
///     fn add(&mut self, by: u64) {
///         self.0 += by;
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// let counter = Counter::start(40).await?;
/// counter.inspect().suspend();
/// counter.add(2)?;
/// let info = counter.inspect().info().ok_or("it has ended")?;
/// assert_eq!((info.status, info.mailbox.len), (Status::Suspended, 1));
/// assert_eq!(counter.inspect().state().await?.as_deref(), Some("Counter(\n    40,\n)"));
/// counter.inspect().resume();
/// assert_eq!(counter.get().await?, 42);
/// # Ok(())
/// # }
/// ```
pub struct Inspect<'a, S: GenServer>(Option<&'a Arc<Process<Request<S>>>>);

impl<S: GenServer> ServerRef<S> {
    /// Inspects the server while it runs. If the server has exited or runs on another node, the
    /// methods of `Inspect` behave as if there were no such process.
    ///
    /// # Examples
    /// See [`Inspect`].
    #[must_use]
    pub fn inspect(&self) -> Inspect<'_, S> {
        Inspect(self.known_process())
    }
}

impl<S: GenServer> Inspect<'_, S> {
    /// Returns the server's status and mailbox statistics; see [`LocalNode::process_info`].
    #[must_use]
    pub fn info(&self) -> Option<ProcessInfo> {
        let (node, pid) = self.node_and_pid()?;
        node.process_info(pid)
    }

    /// Returns the string that [`GenServer::describe`] produces for the state, if any. Waits up to
    /// 5 s for the answer. The server answers before it handles the messages in its mailbox; see
    /// [`LocalNode::process_state`].
    ///
    /// # Errors
    /// See [`ProcessState`](noex_core::inspect::ProcessState).
    ///
    /// # Cancel safety
    /// Dropping the future discards the answer.
    pub async fn state(&self) -> Result<Option<String>, CallError> {
        let (node, pid) = self.node_and_pid().ok_or(CallError::NoProcess)?;
        node.process_state(pid).await
    }

    /// Pauses the server's message handling; see [`LocalNode::suspend`].
    #[expect(clippy::must_use_candidate, reason = "the result is only informative")]
    pub fn suspend(&self) -> bool {
        self.node_and_pid()
            .is_some_and(|(node, pid)| node.suspend(pid))
    }

    /// Resumes a suspended server; see [`LocalNode::resume`].
    #[expect(clippy::must_use_candidate, reason = "the result is only informative")]
    pub fn resume(&self) -> bool {
        self.node_and_pid()
            .is_some_and(|(node, pid)| node.resume(pid))
    }

    /// Turns logging of the server's messages on or off; see [`LocalNode::trace`].
    #[expect(clippy::must_use_candidate, reason = "the result is only informative")]
    pub fn trace(&self, on: bool) -> bool {
        self.node_and_pid()
            .is_some_and(|(node, pid)| node.trace(pid, on))
    }

    fn node_and_pid(&self) -> Option<(&LocalNode, Pid)> {
        self.0.map(|process| (process.node(), process.pid()))
    }
}

impl<S: GenServer> fmt::Debug for Inspect<'_, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Inspect").field(&self.0).finish()
    }
}

/// Returns the process type that inspection shows for servers of type `S`.
pub(crate) const fn process_type<S: GenServer>() -> &'static ProcessType {
    const {
        &ProcessType::server::<S>(kind_of::<S>, name_of::<S>)
            .with_role(S::__ROLE)
            .with_terminate(skipped_terminate::<S>())
            .with_kept_state(S::STATE_CODEC.is_some() || is_durable::<S>())
            .with_events(S::OWN_EVENTS.is_some())
    }
}

/// Returns the process type of such a server under a supervisor.
pub(crate) const fn supervised_type<S: GenServer>(keep: Keep) -> &'static ProcessType {
    match keep {
        Keep::Always => const { &process_type::<S>().supervised::<Request<S>>(Keep::Always) },
        Keep::AfterFailure | Keep::Never => {
            const { &process_type::<S>().supervised::<Request<S>>(Keep::AfterFailure) }
        }
    }
}

/// Returns `true` if `pid` is a running server of noex itself.
pub(crate) fn is_internal(node: &LocalNode, pid: Pid) -> bool {
    node.process_summary(pid)
        .is_some_and(|process| process.is_internal)
}

/// As in OTP, a hand-written `terminate` may be meant only for the server's own stops. Skipping it
/// is therefore not a programming error, which would fire an alert.
const fn skipped_terminate<S: GenServer>() -> Option<EventKind> {
    if S::HAS_TERMINATE {
        Some(EventKind::ProgrammingError)
    } else if S::IMPLEMENTS_TERMINATE {
        Some(EventKind::TerminateSkipped)
    } else {
        None
    }
}

fn kind_of<S: GenServer>(message: &dyn Any) -> MessageKind {
    match message.downcast_ref::<Request<S>>() {
        Some(request) if request.is_call() => MessageKind::Call,
        Some(_) => MessageKind::Cast,
        None => MessageKind::Message,
    }
}

fn name_of<S: GenServer>(message: &dyn Any) -> Option<&'static str> {
    let request = message.downcast_ref::<Request<S>>()?;
    named(match request.as_plain() {
        Plain::Call(call, _) => variant_name(call),
        Plain::Cast(cast) => variant_name(cast),
    })
}

fn named(name: &'static str) -> Option<&'static str> {
    if name == UNNAMED { None } else { Some(name) }
}
