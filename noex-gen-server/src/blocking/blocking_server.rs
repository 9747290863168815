//! `BlockingServer`: what you implement to define a server with its own thread.

use std::any::{Any, type_name};

use noex_core::mailbox::Info;
use noex_core::{ExitReason, Wire, report};

use super::OnThread;
use crate::calls::stats::variant_name;
use crate::run::warnings;
use crate::{Accepted, Context, Flow, GenServer, Protocol, Start};

/// The [`Context`] of a [`BlockingServer`], which provides monitors, links, timers and more.
pub type BlockingContext<B> = Context<OnThread<B>>;

/// A server that runs on its own thread, so its callbacks can block or run long computations. Other
/// processes use it like any [`GenServer`]: references, calls, names, links, timers, stopping and
/// supervision all work the same way. The state never leaves its thread, so it need not be `Send`.
///
/// In new code, prefer `#[noex::server(blocking)]`, which implements this trait.
///
/// Use a blocking server to wrap a device, a solver, or a database that has no async client. Avoid
/// starting large numbers of blocking servers, because each one needs a thread.
///
/// The thread runs in the context of the node's tokio runtime, so a callback can spawn tasks, and
/// wait for a future with `Handle::current().block_on`. If tokio's clock is paused, a running
/// callback keeps the clock from advancing faster than real time, for up to 10 s.
///
/// The server is not considered to have exited until its thread has dropped the state. If an exit
/// signal terminates the server, noex waits up to 3 s for a running callback to return, and up to
/// 30 s for the state to be dropped. If the server is killed, other processes see it exit
/// immediately. Its thread still finishes the current callback, because a thread can't be stopped
/// from outside.
///
/// # Examples
/// ```
/// use noex::blocking::{BlockingContext, BlockingServer};
/// use noex::prelude::*;
///
/// struct Primes;
///
/// impl BlockingServer for Primes {
///     type Args = ();
///     type Call = (u64, ReplyTo<bool>);
///     type Cast = ();
///
///     fn init((): (), _cx: &mut BlockingContext<Self>) -> Result<Self, ExitReason> {
///         Ok(Self)
///     }
///
///     fn handle_call(&mut self, call: Self::Call, _cx: &mut BlockingContext<Self>) -> Flow {
///         let (number, reply) = call;
///         reply.send((2..number).all(|divisor| number % divisor != 0));
///         Flow::Continue
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// let primes = Primes::start(()).await?;
/// assert!(primes.call(|reply| (10_007, reply)).await?);
/// primes.stop().await?;
/// # Ok(())
/// # }
/// ```
pub trait BlockingServer: Sized + 'static {
    /// The arguments of [`init`](Self::init).
    type Args: Send + 'static;
    /// The calls that the server handles; see [`GenServer::Call`].
    type Call: Wire;
    /// The casts that the server handles; see [`GenServer::Cast`].
    type Cast: Wire;

    #[doc(hidden)]
    const IS_LOCAL: bool = false;
    #[doc(hidden)]
    const __MAY_HAVE_PROTOCOLS: bool = true;
    #[doc(hidden)]
    const MUTATING_CALLS: &'static [&'static str] = &[];
    #[doc(hidden)]
    const HAS_TERMINATE: bool = false;

    /// Creates the state. This method runs on the server's new thread.
    ///
    /// # Errors
    /// If `init` returns an error, the server does not start, and the code that started it receives
    /// the error.
    fn init(args: Self::Args, cx: &mut BlockingContext<Self>) -> Result<Self, ExitReason>;

    /// See [`GenServer::handle_call`].
    fn handle_call(&mut self, call: Self::Call, cx: &mut BlockingContext<Self>) -> Flow;

    /// See [`GenServer::handle_cast`].
    fn handle_cast(&mut self, cast: Self::Cast, cx: &mut BlockingContext<Self>) -> Flow {
        drop(cast);
        let pid = cx.pid();
        report!(
            warn, EventKind::ProgrammingError, %pid, server = type_name::<Self>(),
            "cast dropped: the server does not implement handle_cast"
        );
        Flow::Continue
    }

    /// See [`GenServer::handle_info`].
    fn handle_info(&mut self, info: Info, cx: &mut BlockingContext<Self>) -> Flow {
        warnings::dropped_info(cx, &info);
        let pid = cx.pid();
        noex_core::debug!(
            %pid, server = type_name::<Self>(), ?info,
            "message dropped: the server does not implement handle_info"
        );
        Flow::Continue
    }

    /// See [`GenServer::handle_continue`].
    fn handle_continue(
        &mut self,
        value: Box<dyn Any + Send>,
        cx: &mut BlockingContext<Self>,
    ) -> Flow {
        drop(value);
        let pid = cx.pid();
        report!(
            warn, EventKind::ProgrammingError, %pid, server = type_name::<Self>(),
            "continuation dropped: the server does not implement handle_continue"
        );
        Flow::Continue
    }

    /// See [`GenServer::terminate`].
    fn terminate(&mut self, reason: &ExitReason, cx: &mut BlockingContext<Self>) {
        let _unused = (reason, cx);
    }

    /// See [`GenServer::describe`].
    #[must_use]
    fn describe(&self) -> Option<String> {
        None
    }

    /// See [`GenServer::protocol`].
    #[must_use]
    fn protocol() -> &'static str {
        type_name::<Self>()
    }

    #[doc(hidden)]
    fn call_name(call: &Self::Call) -> &'static str {
        variant_name(call)
    }

    #[doc(hidden)]
    fn protocols() -> &'static [Accepted<OnThread<Self>>] {
        &[]
    }

    /// See [`GenServer::start`]. To call the server by name or pid, use `OnThread::<B>::call`.
    fn start(args: Self::Args) -> Start<OnThread<Self>> {
        <OnThread<Self> as GenServer>::start(args)
    }

    /// See [`GenServer::start_link`].
    fn start_link(args: Self::Args) -> Start<OnThread<Self>> {
        <OnThread<Self> as GenServer>::start_link(args)
    }
}

/// Like [`Accepts`](crate::Accepts). A program can't implement that for an [`OnThread`] if the protocol
/// is from another crate.
#[doc(hidden)]
pub trait AcceptsOnThread<P: Protocol + ?Sized>: BlockingServer {
    fn wrap_call(call: P::Call) -> Self::Call;
    fn wrap_cast(cast: P::Cast) -> Self::Cast;
    fn unwrap_cast(cast: Self::Cast) -> Option<P::Cast>;
}
