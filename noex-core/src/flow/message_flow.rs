//! `MessageFlow`: the credit that a message holds, and its order in the queue to another node.

use std::fmt::Debug;
use std::sync::Arc;
use std::task::Waker;

use crate::id::Creation;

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
