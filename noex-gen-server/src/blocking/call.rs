//! Calls and casts from threads outside of the runtime.

use std::cell::Cell;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use crossbeam_channel::{Sender, TrySendError, bounded};
use noex_core::{CallError, LocalNode, ReplyTo, Wire};
use tokio::runtime::{EnterGuard, Handle, Id};

use crate::{CallFailure, CastError, Dest, GenServer};

/// The timeout of [`call`], the same as for [`GenServer::call`].
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(5);

thread_local! {
    /// On the thread of a blocking server, the runtime that it has entered. It runs no tasks of it.
    static ENTERED: Cell<Option<Id>> = const { Cell::new(None) };
}

/// Like [`GenServer::call`], for threads outside of the runtime. Blocks the thread until the reply
/// arrives or the call fails. The call times out after 5 s.
///
/// Names and pids are looked up on the node that the thread has [entered](LocalNode::enter), or else
/// on the program's default node (see `Node::set_default`).
///
/// # Delivery
/// At most once, as with [`GenServer::call`].
///
/// # Errors
/// See [`Call`](crate::Call).
///
/// # Panics
/// Panics if called within a runtime, because it would block the thread's other tasks. In async
/// code, await the call instead. Code in `spawn_blocking` also runs within the runtime, so use
/// `Handle::block_on` there. The callbacks of a [`BlockingServer`](super::BlockingServer) can use
/// either this function or `block_on`.
///
/// # Examples
/// `Counter` is the server from the [`ServerRef`](crate::ServerRef) example.
/// ```
/// use noex::blocking;
/// use noex::prelude::*;
/// # struct Counter(u64);
/// # #[noex::server]
/// # impl Counter {
/// #     fn init(start: u64) -> Self { Self(start) }
/// #     #[call] fn get(&self) -> u64 { self.0 }
/// #     #[cast] fn add(&mut self, by: u64) { self.0 += by; }
/// # }
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// let counter = Counter::start(40).await?;
/// let thread = std::thread::spawn(move || {
///     blocking::cast(&counter, CounterCast::Add { by: 2 }).ok()?;
///     blocking::call(&counter, CounterCall::Get).ok()
/// });
/// assert_eq!(thread.join().ok(), Some(Some(42)));
/// # Ok(())
/// # }
/// ```
pub fn call<S, R, D, F>(to: D, make: F) -> Result<R, CallError>
where
    S: GenServer,
    R: Wire,
    D: Dest<S>,
    F: FnOnce(ReplyTo<R>) -> S::Call,
{
    call_within(TIMEOUT_DEFAULT, to, make)
}

/// Like [`call`], but blocks for at most `timeout`.
///
/// # Errors
/// See [`call`].
///
/// # Panics
/// Panics if called within a runtime, like [`call`].
pub fn call_within<S, R, D, F>(timeout: Duration, to: D, make: F) -> Result<R, CallError>
where
    S: GenServer,
    R: Wire,
    D: Dest<S>,
    F: FnOnce(ReplyTo<R>) -> S::Call,
{
    block_on(S::call(to, make).timeout(timeout))
}

/// Like [`call_within`], but reports errors with more context, as a
/// [`detailed`](crate::Call::detailed) call does.
///
/// # Errors
/// Returns [`CallFailure`] with the error that [`call`] would return.
///
/// # Panics
/// Panics if called within a runtime, like [`call`].
pub fn call_detailed<S, R, D, F>(timeout: Duration, to: D, make: F) -> Result<R, CallFailure>
where
    S: GenServer,
    R: Wire,
    D: Dest<S>,
    F: FnOnce(ReplyTo<R>) -> S::Call,
{
    block_on(S::call(to, make).timeout(timeout).detailed())
}

/// Gives the thread of a blocking server the context of its runtime, and still lets it [`call`].
pub(super) fn enter_runtime(node: &LocalNode) -> EnterGuard<'_> {
    ENTERED.set(Some(node.runtime().id()));
    node.runtime().enter()
}

pub(super) fn is_on_server_thread() -> bool {
    ENTERED.get().is_some()
}

/// Polls a call until it ends.
fn block_on<C: Future + Unpin>(mut call: C) -> C::Output {
    assert!(
        Handle::try_current()
            .ok()
            .is_none_or(|runtime| ENTERED.get() == Some(runtime.id())),
        "blocking::call can't be used within a runtime: await the call instead, or use \
         Handle::block_on in spawn_blocking"
    );
    // A call that waits for the next process of its server needs the timers of a runtime.
    let node = LocalNode::current();
    let _timers = node.as_ref().map(|node| node.runtime().enter());
    let (tx, woken) = bounded(1);
    let waker = Waker::from(Arc::new(ChannelWaker(tx)));
    loop {
        if let Poll::Ready(outcome) = Pin::new(&mut call).poll(&mut Context::from_waker(&waker)) {
            return outcome;
        }
        // This can't fail, because `waker` has the sender. The timeout of the call wakes it too.
        let _woken = woken.recv();
    }
}

/// The same as [`GenServer::cast`], which does not block. Provided for symmetry with [`call`].
///
/// # Errors
/// Returns [`CastError`] if the message was not queued.
pub fn cast<S: GenServer, D: Dest<S>>(to: D, message: S::Cast) -> Result<(), CastError<S::Cast>> {
    S::cast(to, message)
}

/// Wakes a blocked thread. Several wake-ups before it runs count as one.
struct ChannelWaker(Sender<()>);

impl Wake for ChannelWaker {
    fn wake(self: Arc<Self>) {
        match self.0.try_send(()) {
            // Errors can be ignored: a wake-up is already pending, or the call has ended.
            Ok(()) | Err(TrySendError::Full(()) | TrySendError::Disconnected(())) => {}
        }
    }
}
