//! `Agent`: a state that other processes read and change with functions.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::task::{self, Poll};
use std::time::Duration;

use noex_core::{CallError, ExitReason, NodeLocal, ReplyTo};
use tokio::time::Instant;

use crate::calls::QueuedCall;
use crate::detailed::{CallFailure, Detailed, Explain};
use crate::{Call, CastError, Context, Dest, Flow, GenServer, Start};

/// A process that holds a value, which other processes read and update with closures. An agent is
/// simpler than writing your own [`GenServer`].
///
/// An agent is a server, so it can have a name, links and a supervisor. It runs one closure at a
/// time, and exits if a closure panics. Closures can't be sent between nodes, so remote calls fail
/// with [`CallError::LocalOnly`].
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// let words = Agent::start(Vec::<String>::new).name("words").await?;
/// Agent::update(&words, |words| words.push("one".into())).await?;
/// Agent::cast(&words, |words| words.push("two".into()))?;
/// assert_eq!(Agent::get(&words, Vec::len).await?, 2);
/// let last = Agent::get_and_update(&words, Vec::pop).await?;
/// assert_eq!(last.as_deref(), Some("two"));
/// words.stop().await?;
///
/// // If a linked agent fails, so does the process that started it.
/// let parent = Task::spawn_unlinked(async {
///     let count = Agent::start_link(|| 0_u32).await.unwrap();
///     Agent::cast(&count, |_| panic!("lost count")).unwrap();
///     std::future::pending::<()>().await;
/// });
/// assert!(matches!(parent.await, Err(ExitReason::Panic(_))));
/// # Ok(())
/// # }
/// ```
pub struct Agent<T>(T);

/// A function that is sent to an [`Agent`].
pub type AgentWork<T> = NodeLocal<Box<dyn FnOnce(&mut T) + Send>>;

/// A function that creates the initial state of an [`Agent`].
pub type AgentInit<T> = Box<dyn FnOnce() -> T + Send>;

type Make<T, R> = Box<dyn FnOnce(ReplyTo<NodeLocal<R>>) -> AgentWork<T> + Send>;

impl<T: Send + 'static> Agent<T> {
    /// Starts an agent. `init` creates the state, and runs in the new process.
    pub fn start(init: impl FnOnce() -> T + Send + 'static) -> Start<Self> {
        <Self as GenServer>::start(Box::new(init))
    }

    /// Like [`start`](Self::start), but also links the agent to the calling process.
    ///
    /// # Examples
    /// See [`Agent`].
    pub fn start_link(init: impl FnOnce() -> T + Send + 'static) -> Start<Self> {
        <Self as GenServer>::start_link(Box::new(init))
    }

    /// Calls `read` with the state, and returns its result.
    pub fn get<R, D>(agent: D, read: impl FnOnce(&T) -> R + Send + 'static) -> AgentCall<T, R, D>
    where
        R: Send + 'static,
        D: Dest<Self>,
    {
        Self::get_and_update(agent, |state| read(state))
    }

    /// Updates the state, and waits for the update to finish.
    pub fn update<D>(agent: D, change: impl FnOnce(&mut T) + Send + 'static) -> AgentCall<T, (), D>
    where
        D: Dest<Self>,
    {
        Self::get_and_update(agent, change)
    }

    /// Updates the state by calling `change`, and returns the closure's result.
    pub fn get_and_update<R, D>(
        agent: D,
        change: impl FnOnce(&mut T) -> R + Send + 'static,
    ) -> AgentCall<T, R, D>
    where
        R: Send + 'static,
        D: Dest<Self>,
    {
        let make: Make<T, R> = Box::new(move |reply| {
            NodeLocal(Box::new(move |state| reply.send(NodeLocal(change(state)))))
        });
        AgentCall {
            call: <Self as GenServer>::call(agent, make),
        }
    }

    /// Sends `change` to the agent, which applies it to the state later. Returns without waiting
    /// for the change.
    ///
    /// # Errors
    /// See [`GenServer::cast`]. If an error is returned, the state is unchanged.
    pub fn cast<D: Dest<Self>>(
        agent: D,
        change: impl FnOnce(&mut T) + Send + 'static,
    ) -> Result<(), CastError<AgentWork<T>>> {
        <Self as GenServer>::cast(agent, NodeLocal(Box::new(change)))
    }
}

impl<T: Send + 'static> GenServer for Agent<T> {
    type Args = AgentInit<T>;
    type Call = AgentWork<T>;
    type Cast = AgentWork<T>;

    const IS_LOCAL: bool = true;

    async fn init(init: AgentInit<T>, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self(init()))
    }

    async fn handle_call(&mut self, work: AgentWork<T>, _cx: &mut Context<Self>) -> Flow {
        work.0(&mut self.0);
        Flow::Continue
    }

    async fn handle_cast(&mut self, work: AgentWork<T>, _cx: &mut Context<Self>) -> Flow {
        work.0(&mut self.0);
        Flow::Continue
    }
}

/// Does not print the state, because `T` need not implement `Debug`.
impl<T> fmt::Debug for Agent<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Agent")
    }
}

/// A call to an [`Agent`]. It has the same errors and cancel safety as a [`Call`].
#[must_use = "a call does nothing unless it is awaited"]
pub struct AgentCall<T: Send + 'static, R: Send + 'static, D> {
    call: Call<Agent<T>, NodeLocal<R>, D, Make<T, R>>,
}

impl<T: Send + 'static, R: Send + 'static, D: Dest<Agent<T>>> AgentCall<T, R, D> {
    /// Sets the call timeout. The default is 5 s.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self {
            call: self.call.timeout(timeout),
        }
    }

    /// Sets a deadline in addition to the timeout; see [`Call::deadline`].
    pub fn deadline(self, deadline: Option<Instant>) -> Self {
        Self {
            call: self.call.deadline(deadline),
        }
    }

    /// Makes the call report errors as a [`CallFailure`]; see [`Call::detailed`].
    pub fn detailed(self) -> Detailed<Self>
    where
        Self: Explain,
    {
        Detailed::new(self)
    }

    /// Sends the request now, and returns a future for the reply; see [`Call::enqueue`].
    pub fn enqueue(self) -> QueuedCall<R> {
        self.call.enqueue_local()
    }

    /// See [`Call::fail_on_deadlock`].
    pub fn fail_on_deadlock(self) -> Self {
        Self {
            call: self.call.fail_on_deadlock(),
        }
    }
}

impl<T: Send + 'static, R: Send + 'static, D: Dest<Agent<T>>> Future for AgentCall<T, R, D> {
    type Output = Result<R, CallError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.call)
            .poll(cx)
            .map(|outcome| outcome.map(|NodeLocal(reply)| reply))
    }
}

impl<T: Send + 'static, R: Send + 'static, D: Dest<Agent<T>>> Explain for AgentCall<T, R, D> {
    fn take_notes(&mut self) {
        self.call.take_notes();
    }

    fn explain(&mut self, error: CallError) -> CallFailure {
        self.call.explain(error)
    }
}

impl<T: Send + 'static, R: Send + 'static, D> fmt::Debug for AgentCall<T, R, D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.call.fmt(f)
    }
}
