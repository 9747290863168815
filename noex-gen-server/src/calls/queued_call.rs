//! `QueuedCall`: the reply to a call whose request was already sent.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use noex_core::call::{CallGuard, ReplyFuture, is_dropped_by_exit};
use noex_core::{CallError, NodeLocal, Wire};

use super::detached::Detached;
use super::{AnyReply, Enqueued, open_calls};

/// A future that waits for the reply to a call that is already queued. Created by
/// [`Call::enqueue`](crate::Call::enqueue), and by the same method on the other call types.
///
/// The future borrows nothing, so you can store it, or move it into
/// [`Context::cast_when`](crate::Context::cast_when) or another task.
///
/// # Differences from an awaited call
/// - The timeout starts at `enqueue`. A reply that has arrived in time waits for you, however late
///   you await it.
/// - If the mailbox or the queue to the server's node is full, the call fails immediately with
///   [`CallError::Full`] instead of waiting for room.
/// - If the server's node is shutting down and rejects the call, the call fails with
///   [`CallError::Draining`], and has not run. It is not sent again when the server moves.
/// - A server can enqueue a call to itself, but has to await the reply in a task. Awaiting it in a
///   handler is a deadlock: noex logs a warning, and the call times out.
///
/// Only the requests are ordered. If you await each reply in a task of its own, the tasks can
/// finish in any order.
///
/// # In a durable server
/// The call is sent together with the handler's casts, after the handler's changes are stored. If
/// they are not stored, the call is never sent. So the handler itself can't await the reply, unless
/// it first calls `cx.commit(self).await`. If it tries, the call fails with
/// [`CallError::Deadlock`], and noex logs a warning.
///
/// # Errors
/// [`CallError`] says what happened, and whether the server may have handled the request. If the
/// request could not be queued, this future returns the reason, such as [`CallError::Full`].
///
/// # Cancel safety
/// Dropping the future cancels the call, and the server skips the request if it is still queued.
/// A cancelled call takes up room in the mailbox until the server reaches it.
///
/// The exit of a server cancels nothing: the calls in its state and its tasks are still handled, in
/// order with its casts, and their replies are discarded. If such a call fails, noex logs a warning.
///
/// That includes calls to other nodes, and to entities and distributed children that move in the
/// meantime. Such a call is only skipped in these cases:
///
/// - The call times out or is refused, or its server exits. Set a timeout that covers the server's
///   backlog.
/// - The sender's node stops gracefully, and gives up waiting. The node waits for the replies while
///   its shutdown has time to spare, but only until none has come for 5 s plus `NOEX_STOP_TIMEOUT`.
///   It then logs a warning, and the servers skip the calls that they have not begun.
/// - The sender's node crashes, or the connection between the two nodes is lost. The server then
///   skips the calls that it has not begun, but handles the casts that have arrived.
///
/// If a call only waits for something, such as the next item of a queue, drop it in `terminate`, or
/// cancel its task there. Otherwise its server still sees a waiting caller until the call times
/// out.
#[must_use = "dropping a queued call cancels it; use a cast if you don't need the reply"]
pub struct QueuedCall<R> {
    reply: Reply<R>,
    enqueued: Enqueued,
    /// Keeps the call open if its sender exits. `None` once its result was returned.
    on_drop: Option<fn(&mut Self)>,
}

/// The wait for a reply. Local replies have a variant of their own, so that programs can name the
/// future without [`NodeLocal`]. The future is `None` if the request was not sent.
enum Reply<R> {
    Wire(Option<ReplyFuture<R>>, Take<R>),
    Local(Option<ReplyFuture<NodeLocal<R>>>),
}

type Take<R> = fn(&mut ReplyFuture<R>) -> Result<R, CallError>;

/// A call that was just enqueued, with a reply of the type `W`.
pub(crate) struct SentCall<W> {
    pub(crate) reply: Option<ReplyFuture<W>>,
    pub(crate) enqueued: Enqueued,
}

/// No field is ever pinned.
impl<R> Unpin for QueuedCall<R> {}

impl<R: Send + 'static> QueuedCall<R> {
    #[inline]
    pub(crate) fn new(call: SentCall<R>) -> Self
    where
        R: Wire,
    {
        Self {
            reply: Reply::Wire(call.reply, ReplyFuture::take_reply),
            enqueued: call.enqueued,
            on_drop: Some(Self::keep_after_exit),
        }
    }

    #[inline]
    pub(crate) fn local(call: SentCall<NodeLocal<R>>) -> Self {
        Self {
            reply: Reply::Local(call.reply),
            enqueued: call.enqueued,
            on_drop: Some(Self::keep_after_exit),
        }
    }

    #[cold]
    fn keep_after_exit(&mut self) {
        if !is_dropped_by_exit() {
            return;
        }
        if let Some(call) = self.reply.open_call() {
            open_calls::add(call);
        }
        let reply = match &mut self.reply {
            Reply::Wire(reply, _) => without_caller(reply.take()),
            Reply::Local(reply) => without_caller(reply.take()),
        };
        Detached::keep(reply, self.enqueued.clone());
    }
}

fn without_caller<W: 'static>(reply: Option<ReplyFuture<W>>) -> Box<dyn AnyReply + Send> {
    if let Some(reply) = &reply {
        reply.forget_caller();
    }
    Box::new(reply)
}

impl<R> Drop for QueuedCall<R> {
    #[inline]
    fn drop(&mut self) {
        if let Some(on_drop) = self.on_drop {
            on_drop(self);
        }
    }
}

impl<R> Reply<R> {
    #[inline]
    fn open_call(&self) -> Option<CallGuard> {
        match self {
            Self::Wire(reply, _) => reply.as_ref()?.open_call(),
            Self::Local(reply) => reply.as_ref()?.open_call(),
        }
    }
}

impl<R: Send + 'static> Reply<R> {
    #[inline]
    fn poll(&mut self, cx: &Context<'_>) -> Poll<Result<R, CallError>> {
        match self {
            Self::Wire(reply, take) => poll_reply(reply, *take, cx),
            Self::Local(reply) => match poll_reply(reply, ReplyFuture::take_reply, cx) {
                Poll::Ready(Ok(NodeLocal(reply))) => Poll::Ready(Ok(reply)),
                Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
                Poll::Pending => Poll::Pending,
            },
        }
    }

    fn cancel(&mut self) {
        match self {
            Self::Wire(reply, _) => reply.cancel(),
            Self::Local(reply) => reply.cancel(),
        }
    }
}

#[inline]
fn poll_reply<W>(
    reply: &mut Option<ReplyFuture<W>>,
    take: Take<W>,
    cx: &Context<'_>,
) -> Poll<Result<W, CallError>> {
    let Some(reply) = reply else {
        return Poll::Ready(Err(CallError::ReplyDropped));
    };
    match reply.poll_replied(cx, &mut None) {
        Poll::Ready(Ok(())) => Poll::Ready(take(reply)),
        Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
        Poll::Pending => {
            reply.note_caller();
            Poll::Pending
        }
    }
}

impl<R: Send + 'static> Future for QueuedCall<R> {
    type Output = Result<R, CallError>;

    #[inline]
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        let error = match this.reply.poll(cx) {
            Poll::Ready(Ok(reply)) => {
                this.on_drop = None;
                this.enqueued.succeed();
                return Poll::Ready(Ok(reply));
            }
            Poll::Ready(Err(error)) => error,
            Poll::Pending if this.enqueued.waits_for_current_handler() => {
                this.reply.cancel();
                CallError::Deadlock
            }
            Poll::Pending => return Poll::Pending,
        };
        this.on_drop = None;
        Poll::Ready(Err(this.enqueued.fail(error)))
    }
}

impl<R> fmt::Debug for QueuedCall<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QueuedCall").finish_non_exhaustive()
    }
}
