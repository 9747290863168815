//! `Stop`: stops a server and waits until it has ended.

use std::fmt;
use std::future::Future;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use noex_core::call::ReplyFuture;
use noex_core::id::KeyedId;
use noex_core::process::Process;
use noex_core::runtime::{self, sleep};
use noex_core::{CallError, ExitReason, LocalNode, RouteError, Signal, Target, effects};
use tokio::time::Sleep;

use crate::hosting::entity::locate;
use crate::{Address, Dest, GenServer, Request};

/// The default time to wait for a server to stop.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(5);

/// A future that asks a server to stop after handling the messages that were already sent to it,
/// and waits for it to exit. Created by [`GenServer::stop`].
///
/// Once the request is queued, the server refuses casts from its node with
/// [`CastError::NoProcess`](crate::CastError::NoProcess), unless its next process gets them, as that of
/// an entity or a permanent child does. Its later casts to itself end with it, like its timers.
///
/// # When ports and files are free
/// A server's state, attached streams and tasks are dropped before its exit is reported, unless the
/// server is killed. That includes a kill by a supervisor whose shutdown time has run out.
///
/// noex can't interrupt code that blocks a thread, so it limits the wait for such code, and logs
/// `slow_end` when a limit is reached:
///
/// - A task or a stream that blocks its thread gets 3 s.
/// - The running handler of a blocking server gets 3 s after an exit signal. During a node's
///   shutdown, further blocked handlers get 0.1 s. To let the handler finish, trap exits.
/// - The `Drop` code of a blocking server gets 30 s after an exit signal or a failure. It has no
///   limit after a stop or a trapped exit signal.
///
/// # Errors
/// * [`CallError::NoProcess`] if the server had already exited.
/// * [`CallError::Exited`] with the exit reason, if the server failed instead of stopping cleanly,
///   for example because its [`terminate`](GenServer::terminate) panicked.
/// * [`CallError::CallingSelf`] if a server tries to stop itself this way. Return
///   [`Flow::Stop`](crate::Flow::Stop) instead.
/// * [`CallError::Timeout`] if the server has not exited within 5 s, or within the time set by
///   [`timeout`](Self::timeout). The server can still exit later.
///
/// # Examples
/// ```
/// use std::time::Duration;
///
/// use noex::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let _node = Node::start_local().await;
/// let counter = Agent::start(|| 0_u32).await?;
/// counter.stop().reason(ExitReason::Shutdown).timeout(Duration::from_secs(30)).await?;
/// assert_eq!(counter.ended().await, ExitReason::Shutdown);
/// assert_eq!(counter.stop().await, Err(CallError::NoProcess));
/// # Ok(())
/// # }
/// ```
#[must_use = "nothing is stopped unless this is awaited"]
pub struct Stop<S, D> {
    to: D,
    reason: ExitReason,
    timeout: Duration,
    waiting: Waiting,
    server: PhantomData<fn() -> S>,
}

/// How often a request to stop checks whether the earlier messages have left.
const BEHIND_DELAY: Duration = Duration::from_millis(5);

enum Waiting {
    /// No request was sent yet.
    NotStarted,
    /// Earlier messages to a distributed child have not left this node. The request follows them.
    Behind(Pin<Box<Sleep>>),
    Local(ReplyFuture<ExitReason>),
    Remote(Pin<Box<dyn Future<Output = Result<(), CallError>> + Send>>),
}

/// No field is ever pinned.
impl<S, D> Unpin for Stop<S, D> {}

impl<S: GenServer, D: Dest<S>> Stop<S, D> {
    pub(crate) const fn new(to: D) -> Self {
        Self {
            to,
            reason: ExitReason::Normal,
            timeout: TIMEOUT_DEFAULT,
            waiting: Waiting::NotStarted,
            server: PhantomData,
        }
    }

    /// Sets the exit reason. The default is [`ExitReason::Normal`].
    pub fn reason(mut self, reason: ExitReason) -> Self {
        self.reason = reason;
        self
    }

    /// Sets how long to wait for the exit. The default is 5 s.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sends the request to stop, and returns the future that waits for the end of the server. If
    /// the server is on another node, this future sends the request when it is first polled.
    fn ask(&self, caller: &Waker) -> Result<Waiting, CallError> {
        if let Some(process) = self.to.as_local() {
            return self.ask_process(process, caller);
        }

        let reason = self.reason.clone();
        let timeout = self.timeout;
        let address = self.to.resolve()?;
        let is_name = self.to.can_move() && self.to.as_entity().is_none();
        if is_name && matches!(self.to.route(), Ok(Address::Unplaced(_))) {
            return Ok(Waiting::Behind(Box::pin(sleep(BEHIND_DELAY))));
        }

        match (address, self.to.as_entity()) {
            (Address::Local(process), Some(_)) if process.is_current() => {
                Err(CallError::CallingSelf)
            }
            (_, Some(id)) => {
                let stopped = stop_entity(id.clone(), reason, timeout);
                Ok(Waiting::Remote(Box::pin(stopped)))
            }
            (Address::Unplaced(entity), None) => {
                let stopped = stop_entity((*entity.id).clone(), reason, timeout);
                Ok(Waiting::Remote(Box::pin(stopped)))
            }
            (Address::Local(process), None) => self.ask_process(&process, caller),
            (Address::Remote { node, target }, None) => Ok(Waiting::Remote(Box::pin(async move {
                stop_remote(node, target, reason, timeout).await
            }))),
        }
    }

    fn ask_process(
        &self,
        process: &Process<Request<S>>,
        caller: &Waker,
    ) -> Result<Waiting, CallError> {
        if process.is_current() {
            return Err(CallError::CallingSelf);
        }
        let ended = process.stop(self.reason.clone(), self.timeout, caller);
        Ok(Waiting::Local(ended))
    }
}

/// The result of a request to stop with the reason `asked`, for a server that ended with `ended`.
fn outcome(asked: &ExitReason, ended: ExitReason) -> Result<(), CallError> {
    match ended {
        ExitReason::NoProcess => Err(CallError::NoProcess),
        // The server was not stopped: it continues in another process.
        ExitReason::Moved => Err(CallError::Exited(ended)),
        ended if ended.is_orderly() || ended == *asked => Ok(()),
        failed => Err(CallError::Exited(failed)),
    }
}

/// Stops an entity with a call, which follows the entity if it moves.
async fn stop_entity(id: KeyedId, reason: ExitReason, timeout: Duration) -> Result<(), CallError> {
    let node = LocalNode::current().ok_or(CallError::NoNode)?;
    let began = tokio::time::Instant::now();
    let pid = match locate(&id, Some(reason.clone()), timeout).await {
        Err(CallError::Exited(ended)) => return outcome(&reason, ended),
        located => located?,
    };
    match runtime::timeout(timeout.saturating_sub(began.elapsed()), node.ended(pid)).await {
        Ok(ExitReason::NoProcess) => Ok(()),
        Ok(ExitReason::NoConnection) => Err(CallError::NoConnection { sent: true }),
        Ok(ended) => outcome(&reason, ended),
        Err(_elapsed) => Err(CallError::Timeout),
    }
}

async fn stop_remote(
    node: LocalNode,
    target: Target,
    reason: ExitReason,
    timeout: Duration,
) -> Result<(), CallError> {
    let ended = node.ended(target.clone());
    let signal = Signal::Stop {
        reason: reason.clone(),
    };
    let sent = match node.send(&target, signal) {
        Ok(()) => true,
        // Don't fail yet: without a connection, `ended` completes immediately. Its reason shows
        // whether the node has ended or is only unreachable.
        Err(RouteError::NoConnection) => false,
        Err(error) => return Err(error.into()),
    };
    let limited = runtime::lend(|| Some(node), || tokio::time::timeout(timeout, ended));
    match limited.await {
        Ok(ExitReason::NoConnection) => Err(CallError::NoConnection { sent }),
        Ok(ended) => outcome(&reason, ended),
        Err(_elapsed) => Err(CallError::Timeout),
    }
}

impl<S: GenServer, D: Dest<S>> Future for Stop<S, D> {
    type Output = Result<(), CallError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        if matches!(this.waiting, Waiting::NotStarted) {
            ready!(effects::poll_earlier(cx));
            this.waiting = this.ask(cx.waker())?;
        }
        match &mut this.waiting {
            Waiting::NotStarted => Poll::Pending,
            Waiting::Behind(delay) => {
                ready!(delay.as_mut().poll(cx));
                this.timeout = this
                    .timeout
                    .checked_sub(BEHIND_DELAY)
                    .ok_or(CallError::Timeout)?;
                this.waiting = Waiting::NotStarted;
                Pin::new(this).poll(cx)
            }
            Waiting::Remote(stopped) => stopped.as_mut().poll(cx),
            Waiting::Local(ended) => {
                let ended = ready!(Pin::new(ended).poll(cx))?;
                Poll::Ready(outcome(&this.reason, ended))
            }
        }
    }
}

impl<S, D> fmt::Debug for Stop<S, D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stop")
            .field("reason", &self.reason)
            .finish_non_exhaustive()
    }
}
