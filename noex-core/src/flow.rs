//! The part of the flow control between nodes that processes use. `noex-cluster` implements the
//! rest.
//!
//! A node needs *credit* to send a message to another node. The credit is returned once the
//! receiver takes the message out of its mailbox. Without credit, a message is rejected or has to
//! wait.

use std::fmt::Debug;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::mailbox::Line;
use crate::process::wake;
use crate::signal::{Calls, Encoded};
use crate::{CallError, Creation, LocalNode};

/// Collects the flow control credit that one receiving process gives back to one session.
pub trait Account: Debug + Send + Sync {
    /// Returns the node of the senders.
    fn node(&self) -> Creation;

    /// Gives back the credit of one message, which was `cost`.
    fn release(self: Arc<Self>, cost: u32);

    /// Tells the senders the capacity of the receiver's mailbox. Only called if it differs from the
    /// default.
    fn set_capacity(self: Arc<Self>, messages: u32);

    /// Returns `true` if too many replies are queued for the session, so that no more of its calls
    /// should be handled. In that case, `waker` is woken when the congestion ends.
    fn is_congested(&self, waker: &Waker) -> bool;
}

/// The flow control state of a message. It is local, and never sent to the other node.
///
/// A received message can hold credit. It is then accepted even by a full mailbox. Dropping this
/// value gives the credit back.
#[derive(Debug)]
pub struct MessageFlow {
    /// Whether the message waits if there is no credit for it.
    pub can_wait: bool,
    /// Whether the sender was already told that the message is queued. No limit refuses it then.
    #[doc(hidden)]
    pub is_accepted: bool,
    /// How the message is ordered in the queue to the other node.
    pub order: Order,
    account: Option<Arc<dyn Account>>,
    cost: u32,
}

impl MessageFlow {
    pub(crate) const NEW: Self = Self {
        can_wait: false,
        is_accepted: false,
        order: Order::Plain,
        account: None,
        cost: 0,
    };

    /// Creates the flow of a received message, which returns `cost` to `account` when it is dropped.
    #[doc(hidden)]
    #[must_use]
    #[inline]
    pub fn with_credit(account: Arc<dyn Account>, cost: u32) -> Self {
        Self {
            account: Some(account),
            cost,
            ..Self::NEW
        }
    }

    /// Attaches `cost` bytes of credit to a received message. The credit goes back to `account`
    /// when this value is dropped.
    #[inline]
    pub fn hold_credit(&mut self, account: Arc<dyn Account>, cost: u32) {
        self.account = Some(account);
        self.cost = cost;
    }

    /// Gives the credit back now.
    #[doc(hidden)]
    pub fn release_credit(&mut self) {
        *self = self.clone();
    }

    /// Returns the account, if the message was sent with credit.
    #[must_use]
    pub const fn account(&self) -> Option<&Arc<dyn Account>> {
        self.account.as_ref()
    }
}

impl Drop for MessageFlow {
    #[inline]
    fn drop(&mut self) {
        if let Some(account) = self.account.take()
            && self.cost > 0
        {
            account.release(self.cost);
        }
    }
}

/// A clone holds no credit, so that the credit is only given back once.
impl Clone for MessageFlow {
    fn clone(&self) -> Self {
        let account = self.account.clone();
        Self {
            account,
            cost: 0,
            ..*self
        }
    }
}

/// Always equal, because the flow control state is not part of the content of a message.
impl PartialEq for MessageFlow {
    fn eq(&self, _other: &Self) -> bool {
        true
    }
}

/// How a message is ordered in the queue to another node. It always follows the earlier messages
/// of its own sender.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(
    clippy::exhaustive_enums,
    reason = "a router must handle every variant"
)]
pub enum Order {
    /// The message only keeps its order relative to other messages of the same sender.
    Plain,
    /// The receiver may move to another node. A cast with this order that is waiting for credit is
    /// withdrawn as soon as any `Confirmation` message is queued. Its sender then looks up the
    /// receiver again.
    ToMovable,
    /// The message confirms a handover, so it is sent after the queued messages of all senders.
    Confirmation,
}

/// The sender's side of a message that waits for credit. Dropping it withdraws the message,
/// unless it is from [`pause`].
#[derive(Debug)]
pub struct Waiting(Arc<Mutex<State>>);

/// The router's side of a message that waits for credit. Dropping it tells the sender that the
/// message is not sent.
#[derive(Debug)]
pub struct Deferred(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    /// The waiting message. Its `can_wait` is `false` after `Waiting::detach`.
    message: Option<Encoded>,
    is_sent: bool,
    /// Whether the router still holds the `Deferred`.
    is_deferred: bool,
    sender: Option<Waker>,
    since: Instant,
    /// How long the message has waited, once it is sent.
    waited: Option<Duration>,
    /// Set if the message waits for room in the mailbox, and not for bytes, or was sent from a line.
    line: Option<Arc<Mutex<Line>>>,
    /// Whether the message is a call that its line may still refuse.
    is_refusable: bool,
}

/// Defers a message that has to wait for credit. Returns the sender's side and the router's side.
#[must_use]
pub fn defer(message: Encoded) -> (Waiting, Deferred) {
    sides(Some(message))
}

/// Like [`defer`], for a message that is already in a queue, and can't be withdrawn. The sender of a
/// cast waits until the [`Deferred`] is dropped. The sender of a call only reports its failure.
#[must_use]
pub fn pause() -> (Waiting, Deferred) {
    sides(None)
}

fn sides(message: Option<Encoded>) -> (Waiting, Deferred) {
    let state = Arc::new(Mutex::new(State {
        is_sent: message.is_none(),
        message,
        is_deferred: true,
        sender: None,
        since: Instant::now(),
        waited: None,
        line: None,
        is_refusable: false,
    }));
    (Waiting(Arc::clone(&state)), Deferred(state))
}

impl Waiting {
    /// Waits until the router has sent or dropped the message. Returns `true` if it was sent.
    pub fn poll_sent(&self, cx: &Context<'_>) -> Poll<bool> {
        let mut state = self.0.lock();
        state.sender = Some(cx.waker().clone());
        if state.is_deferred {
            return Poll::Pending;
        }
        Poll::Ready(state.is_sent)
    }

    /// Withdraws the message. Returns `false` if it was already sent.
    pub fn withdraw(&self) -> bool {
        let mut state = self.0.lock();
        let message = state.message.take_if(|message| message.flow.can_wait);
        let is_sent = state.is_sent;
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
        if let Some(message) = &mut self.0.lock().message {
            message.flow.can_wait = false;
        }
    }

    /// Lets the router [refuse](Deferred::refuse_if_late) the call, unless it `is_exempt`.
    #[doc(hidden)]
    pub fn allow_refusal(&self, is_exempt: fn(&Encoded) -> bool) {
        let state = &mut *self.0.lock();
        state.is_refusable = !state.message.as_ref().is_some_and(is_exempt);
    }

    /// Returns the error to report for a call that waited for credit and then failed with `error`.
    /// If the call was never sent, it is withdrawn, and the result is an error that means "not
    /// executed".
    #[must_use]
    pub fn call_error(&self, error: CallError) -> CallError {
        if matches!(error, CallError::Timeout | CallError::Full) {
            self.note_failure();
        }
        match error {
            _ if !self.withdraw() => error,
            CallError::NoConnection { .. } => CallError::NoConnection { sent: false },
            _ => CallError::Full,
        }
    }

    fn note_failure(&self) {
        let state = self.0.lock();
        if state.is_refusable
            && let Some(line) = &state.line
        {
            let now = Instant::now();
            let waited = state.waited.unwrap_or_else(|| now - state.since);
            line.lock().handle_failed(waited, now.into_std());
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
        let line = previous.and_then(|previous| previous.0.lock().line.clone());
        self.0.lock().line = Some(line.unwrap_or_default());
    }

    /// Records that a [paused](pause) call was sent after its wait in `line`, which learns if it fails.
    #[doc(hidden)]
    pub fn sent_from(self, line: Arc<Mutex<Line>>) {
        let mut state = self.0.lock();
        state.waited = Some(state.since.elapsed());
        state.line = Some(line);
    }

    /// Returns `true` if the message is a call that must not be sent, because it has waited too long
    /// in an overload. It then fails with [`CallError::Full`] at its deadline.
    #[doc(hidden)]
    #[must_use]
    pub fn refuse_if_late(&self) -> bool {
        let state = &mut *self.0.lock();
        let timeout = state.message.as_ref().and_then(|message| message.remaining);
        let (true, Some(line), Some(timeout)) = (state.is_refusable, &state.line, timeout) else {
            return false;
        };
        let now = Instant::now();
        let waited = now - state.since;
        let is_late = line.lock().is_too_late(timeout, waited, now.into_std());
        // Its failure must not prolong the refusals.
        state.is_refusable = !is_late;
        is_late
    }

    /// Returns the message, which then counts as sent, or `None` if it was withdrawn.
    #[must_use]
    pub fn take(self) -> Option<Encoded> {
        let mut state = self.0.lock();
        let mut message = state.message.take()?;
        state.is_sent = true;
        let waited = state.since.elapsed();
        state.waited = Some(waited);
        if let Some(remaining) = &mut message.remaining {
            *remaining = remaining.saturating_sub(waited);
        }
        Some(message)
    }

    /// Returns `true` if the message still waits, and `check` returns `true` for it.
    pub fn waits_and(&self, check: impl FnOnce(&Encoded) -> bool) -> bool {
        self.0.lock().message.as_ref().is_some_and(check)
    }
}

impl Drop for Deferred {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.is_deferred = false;
        let sender = state.sender.take();
        drop(state);
        if let Some(sender) = sender {
            wake(sender);
        }
    }
}
