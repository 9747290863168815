//! `Waiting` and `Deferred`: the sender's and the router's side of a message that waits for credit.

use std::mem;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;

use super::line::Line;
use super::line_wait::LineWait;
use crate::process::wake;
use crate::signal::{Calls, Encoded};
use crate::{CallError, LocalNode};

/// The sender's side of a message that waits for credit. Dropping it withdraws the message,
/// unless it is from [`pause`].
#[derive(Debug)]
pub struct Waiting(Arc<Mutex<State>>);

/// The router's side of a message that waits for credit. Dropping it tells the sender that the
/// message is not sent.
#[derive(Debug)]
pub struct Deferred(Arc<Mutex<State>>);

/// The three parts change independently of each other.
#[derive(Debug)]
struct State {
    message: Message,
    sender: Sender,
    wait: LineWait,
}

/// Where the message is.
///
/// ```text
///   defer ──► Held ── Deferred::take ──► Sent ◄── pause
///              └───── Waiting::withdraw ──► Withdrawn
/// ```
#[derive(Debug)]
enum Message {
    /// Its `can_wait` is `false` after [`Waiting::detach`], and it can't be withdrawn then.
    Held(Encoded),
    Sent,
    Withdrawn,
}

/// The sender waits for as long as the router holds the [`Deferred`].
#[derive(Debug)]
enum Sender {
    Waits(Option<Waker>),
    Released,
}

/// Defers a message that has to wait for credit. Returns the sender's side and the router's side.
#[must_use]
pub fn defer(message: Encoded) -> (Waiting, Deferred) {
    sides(Message::Held(message))
}

/// Like [`defer`], for a message that is already in a queue, and can't be withdrawn. The sender of a
/// cast waits until the [`Deferred`] is dropped. The sender of a call only reports its failure.
#[must_use]
pub fn pause() -> (Waiting, Deferred) {
    sides(Message::Sent)
}

fn sides(message: Message) -> (Waiting, Deferred) {
    let state = Arc::new(Mutex::new(State {
        message,
        sender: Sender::Waits(None),
        wait: LineWait::begin(),
    }));
    (Waiting(Arc::clone(&state)), Deferred(state))
}

impl Waiting {
    /// Waits until the router has sent or dropped the message. Returns `true` if it was sent.
    pub fn poll_sent(&self, cx: &Context<'_>) -> Poll<bool> {
        let mut state = self.0.lock();
        if let Sender::Waits(waker) = &mut state.sender {
            *waker = Some(cx.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(state.message.is_sent())
    }

    /// Withdraws the message. Returns `false` if it was already sent.
    pub fn withdraw(&self) -> bool {
        let mut state = self.0.lock();
        let message = state.message.withdraw();
        let is_sent = state.message.is_sent();
        drop(state);
        if let Some(calls @ Calls::Forwarded(_)) = message.map(|message| message.calls())
            && let Some(node) = LocalNode::current()
        {
            node.fail_calls(calls, &CallError::Full);
        }
        !is_sent
    }

    /// Detaches the message from its sender. It keeps waiting until it is sent or its session is
    /// lost.
    pub fn detach(self) {
        if let Message::Held(message) = &mut self.0.lock().message {
            message.flow.can_wait = false;
        }
    }

    /// Lets the router [refuse](Deferred::refuse_if_late) the call, unless it `is_exempt`.
    #[doc(hidden)]
    pub fn allow_refusal(&self, is_exempt: fn(&Encoded) -> bool) {
        let state = &mut *self.0.lock();
        state.wait.is_refusable = !state.message.held().is_some_and(is_exempt);
    }

    /// Returns the error to report for a call that waited for credit and then failed with `error`.
    /// If the call was never sent, it is withdrawn, and the result is an error that means "not
    /// executed".
    #[must_use]
    pub fn call_error(&self, error: CallError) -> CallError {
        if matches!(error, CallError::Timeout | CallError::Full) {
            self.0.lock().wait.note_failure();
        }
        match error {
            _ if !self.withdraw() => error,
            CallError::NoConnection { .. } => CallError::NoConnection { sent: false },
            _ => CallError::Full,
        }
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.withdraw();
    }
}

impl Deferred {
    /// Records that the message waits for room in a mailbox, after the `previous` one.
    #[doc(hidden)]
    pub fn line_up(&self, previous: Option<&Self>) {
        let line = previous.and_then(|previous| previous.0.lock().wait.line.clone());
        self.0.lock().wait.line = Some(line.unwrap_or_default());
    }

    /// Records that a [paused](pause) call was sent after its wait in `line`, which learns if it fails.
    #[doc(hidden)]
    pub fn sent_from(self, line: Arc<Mutex<Line>>) {
        let mut state = self.0.lock();
        state.wait.end();
        state.wait.line = Some(line);
    }

    /// Returns `true` if the message is a call that must not be sent, because it has waited too long
    /// in an overload. It then fails with [`CallError::Full`] at its deadline.
    #[doc(hidden)]
    #[must_use]
    pub fn refuse_if_late(&self) -> bool {
        let state = &mut *self.0.lock();
        match state.message.held().and_then(|message| message.remaining) {
            Some(timeout) => state.wait.refuse_if_late(timeout),
            None => false,
        }
    }

    /// Returns the message, which then counts as sent, or `None` if it was withdrawn.
    #[must_use]
    pub fn take(self) -> Option<Encoded> {
        let mut state = self.0.lock();
        let mut message = state.message.leave(Message::Sent)?;
        let waited = state.wait.end();
        if let Some(remaining) = &mut message.remaining {
            *remaining = remaining.saturating_sub(waited);
        }
        Some(message)
    }

    /// Returns `true` if the message still waits, and `check` returns `true` for it.
    pub fn waits_and(&self, check: impl FnOnce(&Encoded) -> bool) -> bool {
        self.0.lock().message.held().is_some_and(check)
    }
}

impl Drop for Deferred {
    fn drop(&mut self) {
        let sender = mem::replace(&mut self.0.lock().sender, Sender::Released);
        if let Sender::Waits(Some(waker)) = sender {
            wake(waker);
        }
    }
}

impl Message {
    fn withdraw(&mut self) -> Option<Encoded> {
        if !self.held()?.flow.can_wait {
            return None;
        }
        self.leave(Self::Withdrawn)
    }

    /// If the message is held, returns it and changes to `next`.
    fn leave(&mut self, next: Self) -> Option<Encoded> {
        match mem::replace(self, next) {
            Self::Held(message) => Some(message),
            gone @ (Self::Sent | Self::Withdrawn) => {
                *self = gone;
                None
            }
        }
    }

    const fn held(&self) -> Option<&Encoded> {
        match self {
            Self::Held(message) => Some(message),
            Self::Sent | Self::Withdrawn => None,
        }
    }

    const fn is_sent(&self) -> bool {
        matches!(self, Self::Sent)
    }
}
