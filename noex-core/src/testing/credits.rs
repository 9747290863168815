//! `Credits`: the flow control of the simulated network. It counts messages, not bytes.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::task::Waker;

use tokio::sync::Notify;

use crate::flow::{Account, Order, Parked, Waiting, park};
use crate::id::Creation;
use crate::mailbox::CAPACITY_DEFAULT;
use crate::router::RouteError;
use crate::signal::{Encoded, Target};

/// A sending node, and a receiver on another node.
type Pair = (Creation, Target);

/// Lets each node send only as many messages to a receiver as fit into the receiver's mailbox.
#[derive(Debug)]
pub(super) struct Credits {
    accounts: BTreeMap<Pair, Arc<Credit>>,
    waiting: BTreeMap<Pair, VecDeque<Parked>>,
    /// Notified when there is credit again.
    returned: Arc<Notify>,
}

impl Credits {
    pub(super) const fn new(returned: Arc<Notify>) -> Self {
        Self {
            accounts: BTreeMap::new(),
            waiting: BTreeMap::new(),
            returned,
        }
    }

    /// Passes the message to `send` if there is credit. Otherwise it waits, or is refused.
    pub(super) fn admit(
        &mut self,
        pair: Pair,
        message: Encoded,
        send: impl FnOnce(Encoded) -> Result<(), RouteError>,
    ) -> Result<Option<Waiting>, RouteError> {
        if message.flow.order == Order::Confirmation {
            self.withdraw_movable(pair.0, pair.1.creation());
        }
        let credit = self.accounts.entry(pair.clone()).or_insert_with(|| {
            Arc::new(Credit {
                sender: pair.0,
                used: 0.into(),
                capacity: CAPACITY_DEFAULT.get().into(),
                returned: Arc::clone(&self.returned),
            })
        });
        if credit.is_left() && !self.waiting.contains_key(&pair) {
            return send(credit.charge(message)).map(|()| None);
        }
        if !message.flow.can_wait {
            return Err(RouteError::Full);
        }
        let (waiting, parked) = park(message);
        self.waiting.entry(pair).or_default().push_back(parked);
        Ok(Some(waiting))
    }

    /// Drops the waiting messages of nodes that are no longer connected.
    pub(super) fn retain_connected(&mut self, is_connected: impl Fn(Creation, Creation) -> bool) {
        self.waiting
            .retain(|(from, to), _| is_connected(*from, to.creation()));
    }

    /// Forgets a session that was lost, so that the next one begins with all of its credit.
    pub(super) fn reset(&mut self, from: Creation, to: Creation) {
        let is_other = |(sender, receiver): &Pair| (*sender, receiver.creation()) != (from, to);
        self.accounts.retain(|pair, _| is_other(pair));
        self.waiting.retain(|pair, _| is_other(pair));
    }

    /// Passes the waiting messages to `send`, as long as there is credit.
    pub(super) fn admit_waiting(&mut self, mut send: impl FnMut(&Pair, Encoded)) {
        self.waiting.retain(|pair, queue| {
            let credit = &self.accounts[pair];
            while let Some(parked) = queue.pop_front_if(|_| credit.is_left()) {
                if let Some(message) = parked.take() {
                    send(pair, credit.charge(message));
                }
            }
            !queue.is_empty()
        });
    }

    /// Withdraws the waiting casts from `from` to receivers on `to` that can move, as
    /// [`Order::ToMovable`] requires.
    fn withdraw_movable(&mut self, from: Creation, to: Creation) {
        let stays = |it: &Encoded| {
            it.flow.order != Order::ToMovable || it.remaining.is_some() || !it.flow.can_wait
        };
        for ((sender, receiver), queue) in &mut self.waiting {
            if (*sender, receiver.creation()) == (from, to) {
                queue.retain(|parked| parked.waits_and(stays));
            }
        }
    }
}

/// Counts the messages from one node that one receiver has not yet taken out of its mailbox.
#[derive(Debug)]
struct Credit {
    sender: Creation,
    used: AtomicUsize,
    capacity: AtomicUsize,
    returned: Arc<Notify>,
}

impl Credit {
    fn is_left(&self) -> bool {
        self.used.load(Relaxed) < self.capacity.load(Relaxed)
    }

    fn charge(self: &Arc<Self>, mut message: Encoded) -> Encoded {
        self.used.fetch_add(1, Relaxed);
        // Replacing `flow` with a clone drops the original. If the message is being forwarded, this
        // gives back the credit with which it arrived.
        message.flow = message.flow.clone();
        message.flow.hold_credit(Arc::clone(self) as _, 1);
        message
    }
}

impl Account for Credit {
    fn node(&self) -> Creation {
        self.sender
    }

    fn release(self: Arc<Self>, _cost: u32) {
        if self.used.fetch_sub(1, Relaxed) >= self.capacity.load(Relaxed) {
            self.returned.notify_one();
        }
    }

    fn set_capacity(self: Arc<Self>, messages: u32) {
        if self.capacity.swap(messages as usize, Relaxed) < messages as usize {
            self.returned.notify_one();
        }
    }

    fn is_congested(&self, _waker: &Waker) -> bool {
        false
    }
}
