//! `HandoverRetry`: state for retrying a call at the next holder of its name.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use noex_core::call::{CallEdge, ReplyFuture};
use noex_core::flow::Waiting;
use noex_core::process::current_pid;
use noex_core::{CallError, Encoded, LocalNode, Pid, ReplyTo, Target, Wire, codec};
use tokio::time::Instant;

use crate::exchange::CallOptions;
use crate::mail::EncodedLater;
use crate::unplaced::Unplaced;
use crate::{Address, GenServer, HolderChange};

/// A table fails a call that it holds this long before its deadline. Another attempt would end with a
/// time-out, which does not say that the call was not executed.
pub(crate) const HELD_MARGIN: Duration = Duration::from_millis(50);

/// State for retrying a call to a cluster-wide name. The holder is the process that has the name.
/// If it did not handle the call, the call is sent to the next holder.
pub(crate) struct HandoverRetry<R: Send + 'static> {
    /// The time from which the time-out of the call counts: when the call began, or when the
    /// time-out was last reduced by the time that had passed.
    began: Instant,
    sent: Option<Sent>,
    /// Set instead of `sent` while the table of an entity has the request. It encodes the request if
    /// it has to leave this node.
    held: Option<Box<Sent<EncodedLater>>>,
    waiting: Option<WaitingForHolder<R>>,
    /// The error of the call if it finds no holder in time.
    cause: CallError,
}

/// A request that was sent and can be sent again.
struct Sent<M = Encoded> {
    node: LocalNode,
    to: Target,
    message: M,
}

/// The wait for the next holder of the name.
struct WaitingForHolder<R: Send + 'static> {
    /// Waits for the reply to the next attempt. Until that attempt is made with `reply_to`, this
    /// future only completes if the call times out. Declared before `reply_to`, because it has to
    /// be dropped first.
    reply: ReplyFuture<R>,
    reply_to: ReplyTo<R>,
    holder_change: HolderChange,
}

impl<R: Wire> HandoverRetry<R> {
    /// Creates the state for a call that was not sent yet.
    pub(crate) fn new() -> Self {
        Self {
            began: Instant::now(),
            sent: None,
            held: None,
            waiting: None,
            cause: CallError::Draining,
        }
    }

    /// Stores the request `message` before it is sent. Requests that contain reply handles in
    /// addition to the one for their own reply are not stored: they can't be sent again, because
    /// the additional handles fail with the first attempt.
    pub(crate) fn record_sent(&mut self, node: &LocalNode, to: &Target, message: &Encoded) {
        if message.replies.len() != 1 {
            self.sent = None;
            return;
        }
        self.sent = Some(Sent {
            node: node.clone(),
            to: to.clone(),
            message: message.clone(),
        });
    }

    /// Like [`record_sent`](Self::record_sent), for a request that was not encoded yet.
    pub(crate) fn record_held(&mut self, to: &Unplaced, message: EncodedLater) {
        self.held = Some(Box::new(Sent {
            node: to.node.clone(),
            to: to.target(),
            message,
        }));
    }

    /// Whether a request was sent and is stored for a retry.
    pub(crate) fn is_sent(&self) -> bool {
        let is_encoded = |held: &Sent<EncodedLater>| held.message.get().is_some();
        self.sent.is_some() || self.held.as_deref().is_some_and(is_encoded)
    }

    /// Returns the process to which the stored request was sent, if it was addressed by its pid.
    pub(crate) fn sent_to(&self) -> Option<Pid> {
        match self.sent.as_ref()?.to {
            Target::Process(pid) => Some(pid),
            _ => None,
        }
    }

    /// Starts to wait for the next holder of the name, after an attempt has failed with `error`.
    ///
    /// # Errors
    /// [`CallError::NoNode`] if there is no [current node](LocalNode::current). `error` if there is no
    /// connection, and no time for another attempt.
    pub(crate) fn wait(
        &mut self,
        error: CallError,
        holder_change: HolderChange,
        options: &mut CallOptions,
        cx: &Context<'_>,
    ) -> Result<(), CallError> {
        let now = Instant::now();
        options.reduce_timeout(now - self.began);
        self.began = now;

        self.cause = match error {
            CallError::NoConnection { .. } if options.timeout() <= HELD_MARGIN => {
                return Err(error);
            }
            // The process has ended, but the server has not: another process is expected.
            CallError::NoProcess => CallError::Draining,
            cause => cause,
        };

        if let Some(held) = self.held.take()
            && let Some(message) = held.message.get()
        {
            self.record_sent(&held.node, &held.to, message);
        }

        let node = match &self.sent {
            Some(sent) => sent.node.clone(),
            None => LocalNode::current().ok_or(CallError::NoNode)?,
        };
        let (reply, reply_to, _guard) = options.open(CallEdge::remote(), &node, cx.waker());
        self.waiting = Some(WaitingForHolder {
            reply,
            reply_to,
            holder_change,
        });
        Ok(())
    }

    /// Waits for the next holder of the name. When there is one, returns the future and the handle
    /// for its reply. Returns `None` immediately if the call does not wait for a holder.
    ///
    /// # Errors
    /// The cause of the wait, if the call timed out first.
    pub(crate) fn poll_new_holder(
        &mut self,
        options: &mut CallOptions,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Option<ReplyChannel<R>>, CallError>> {
        let Some(waiting) = &mut self.waiting else {
            return Poll::Ready(Ok(None));
        };
        // The call was not executed, so at its deadline it fails with what it was waiting for,
        // instead of `Timeout`.
        if Pin::new(&mut waiting.reply).poll(cx).is_ready() {
            return Poll::Ready(Err(self.cause.clone()));
        }
        ready!(waiting.holder_change.as_mut().poll(cx));

        let now = Instant::now();
        options.reduce_timeout(now - self.began);
        self.began = now;
        if options.timeout().is_zero() {
            // A time-out can be noticed late.
            return Poll::Ready(Err(self.cause.clone()));
        }

        let channel = self.waiting.take().map(|waiting| ReplyChannel {
            reply: waiting.reply,
            reply_to: waiting.reply_to,
        });
        Poll::Ready(Ok(channel))
    }

    /// Sends the stored request again, to `address`, and returns the future of the reply.
    ///
    /// # Errors
    /// See [`Call`](crate::Call).
    pub(crate) fn send_again<S: GenServer>(
        &mut self,
        channel: ReplyChannel<R>,
        address: &Address<S>,
        options: &CallOptions,
    ) -> Result<(ReplyFuture<R>, Option<Waiting>), CallError> {
        let ReplyChannel { reply, reply_to } = channel;
        let sent = self.sent.as_mut().ok_or_else(|| self.cause.clone())?;
        let target = match address {
            Address::Local(process) if Some(process.pid()) == current_pid() => {
                return Err(CallError::CallingSelf);
            }
            Address::Local(process) => Target::Process(process.pid()),
            Address::Remote { target, .. } => target.clone(),
            Address::Unplaced(entity) => entity.target(),
        };
        sent.to = target.clone();

        // Reply handles are not part of the payload, so the stored payload can be sent with a new
        // handle.
        let (_place, replies) = codec::encode(&sent.node, target.creation(), &reply_to)?;
        let mut message = sent.message.clone();
        message.remaining = Some(options.timeout());
        message.replies = replies.into();
        Ok((reply, sent.node.send_or_wait(&target, message)?))
    }
}

/// The future that waits for the reply to the next attempt, and the handle that sends it.
pub(crate) struct ReplyChannel<R: Send + 'static> {
    reply: ReplyFuture<R>,
    reply_to: ReplyTo<R>,
}
