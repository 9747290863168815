//! `Returns`: the credit that the processes of this node return to one peer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::{AcqRel, Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize};
use std::task::Waker;

use bytes::BytesMut;
use noex_core::flow::Account;
use noex_core::mailbox::CAPACITY_DEFAULT;
use noex_core::{Creation, Target};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::budget::Budget;
use crate::proto::flow::{FlowError, WINDOW_MIN, excess_max, window_size};
use crate::proto::wire::{FlowFrame, Returned, SessionEnds, Size, put_flow};

/// A receiver that has returned this many bytes does not wait for the next write.
const URGENT_BYTES: u64 = WINDOW_MIN as u64 / 8;

/// The layout of [`ReceiverAccount::returned`]: bytes, messages, and a flag for a new capacity.
const ONE_MESSAGE: u64 = 1 << 36;
const NEW_CAPACITY: u64 = 1 << 63;

/// What the processes of this node share with the writer of one lane.
#[derive(Debug)]
pub(super) struct Returns {
    ends: SessionEnds,
    budget: Arc<Budget>,
    /// Wakes the writer.
    pub(super) wake: Notify,
    /// For each window, the credit of received messages that was not returned.
    used: [AtomicUsize; 2],
    /// The largest window that the peer was told. It may not know of a smaller one yet.
    window_max: AtomicUsize,
    is_urgent: AtomicBool,
    is_congested: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    is_open: bool,
    /// The window that the peer was told last.
    window: usize,
    /// The accounts that have something to return.
    changed: Vec<Arc<ReceiverAccount>>,
    /// The processes that wait for the end of a congestion, by the addresses of their wakers.
    waiting: BTreeMap<usize, Waker>,
    /// The credit that was in use when the lane was closed.
    left_over: usize,
}

/// The credit that one receiver has returned since the last write.
#[derive(Debug)]
pub(super) struct ReceiverAccount {
    pub(super) to: Target,
    pub(super) size: Size,
    returned: AtomicU64,
    /// 0 for the default.
    capacity: AtomicU32,
    returns: Arc<Returns>,
}

impl Returns {
    pub(super) fn new(ends: SessionEnds, budget: Arc<Budget>) -> Arc<Self> {
        Arc::new(Self {
            ends,
            budget,
            wake: Notify::new(),
            used: Default::default(),
            window_max: WINDOW_MIN.into(),
            is_urgent: false.into(),
            is_congested: false.into(),
            state: Mutex::default(),
        })
    }

    /// Takes a share of the budget. The next write tells the peer its window.
    pub(super) fn open(&self) {
        self.state.lock().is_open = true;
        self.budget.sessions.fetch_add(1, Relaxed);
        self.is_urgent.store(true, Release);
    }

    /// Gives up the share of the budget, except for what is still in mailboxes.
    pub(super) fn close(&self) {
        self.set_congested(false);
        let mut state = self.state.lock();
        if std::mem::take(&mut state.is_open) {
            state.changed.clear();
            state.left_over = self.used();
            self.budget.left_over.fetch_add(state.left_over, Relaxed);
            self.budget.sessions.fetch_sub(1, Relaxed);
        }
    }

    pub(super) fn account(self: &Arc<Self>, to: Target, size: Size) -> Arc<ReceiverAccount> {
        let returns = Arc::clone(self);
        Arc::new(ReceiverAccount {
            to,
            size,
            returned: 0.into(),
            capacity: 0.into(),
            returns,
        })
    }

    /// Records the credit of a received message.
    pub(super) fn charge(
        &self,
        size: Size,
        cost: usize,
        message_size_max: usize,
    ) -> Result<(), FlowError> {
        let used = self.used[size as usize].fetch_add(cost, Relaxed) + cost;
        if used.saturating_sub(self.window_max.load(Relaxed)) > excess_max(size, message_size_max) {
            return Err(FlowError::NoCredit);
        }
        Ok(())
    }

    /// Wakes the writer if the share of this session has changed, because others have opened.
    pub(super) fn check_window(&self, message_size_max: usize) {
        if self.window() > window_size(self.budget.share(), message_size_max) {
            self.is_urgent.store(true, Release);
            self.wake.notify_one();
        }
    }

    /// Appends the frames with the returned credit, and with the window if that has changed.
    pub(super) fn take(&self, message_size_max: usize, out: &mut BytesMut) {
        self.is_urgent.store(false, Release);
        let mut state = self.state.lock();
        let mut put = |frame| put_flow(&frame, self.ends, out).expect("the target was received");
        let window = window_size(self.budget.share(), message_size_max);
        if state.is_open && std::mem::replace(&mut state.window, window) != window {
            self.window_max.fetch_max(window, Relaxed);
            put(FlowFrame::Window(window));
        }
        for account in state.changed.drain(..) {
            let returned = account.returned.swap(0, AcqRel) & !NEW_CAPACITY;
            let bytes = (returned % ONE_MESSAGE) as usize;
            self.used[account.size as usize].fetch_sub(bytes, Relaxed);
            put(FlowFrame::Credit(Returned {
                to: account.to.clone(),
                size: account.size,
                bytes,
                messages: (returned / ONE_MESSAGE) as usize,
                capacity: account.capacity.load(Relaxed) as usize,
            }));
        }
    }

    /// Sets whether so many replies are queued that processes should leave the peer's calls alone.
    #[inline]
    pub(super) fn set_congested(&self, is_congested: bool) {
        if self.is_congested.load(Relaxed) != is_congested {
            self.is_congested.store(is_congested, Release);
            let waiting = std::mem::take(&mut self.state.lock().waiting);
            waiting.into_values().for_each(Waker::wake);
        }
    }

    /// Returns `true` if the peer may be waiting for what [`take`](Self::take) would write.
    pub(super) fn is_urgent(&self) -> bool {
        self.is_urgent.load(Acquire)
    }

    pub(super) fn has_credit(&self) -> bool {
        !self.state.lock().changed.is_empty()
    }

    pub(super) fn used(&self) -> usize {
        self.used.iter().map(|used| used.load(Relaxed)).sum()
    }

    pub(super) fn window(&self) -> usize {
        self.state.lock().window
    }
}

/// The last message of the session has left its mailbox.
impl Drop for Returns {
    fn drop(&mut self) {
        self.budget
            .left_over
            .fetch_sub(self.state.get_mut().left_over, Relaxed);
    }
}

impl ReceiverAccount {
    /// Tells the writer of a change of `returned`, which was `before` until then.
    fn changed(self: Arc<Self>, before: u64, is_urgent: bool) {
        let returns = &self.returns;
        if before == 0 {
            let mut state = returns.state.lock();
            if state.is_open {
                state.changed.push(Arc::clone(&self));
            }
            if state.changed.len() == 1 {
                returns.wake.notify_one();
            }
        }
        if is_urgent && !returns.is_urgent() {
            returns.is_urgent.store(true, Release);
            returns.wake.notify_one();
        }
    }
}

impl Account for ReceiverAccount {
    fn node(&self) -> Creation {
        self.returns.ends.remote
    }

    fn release(self: Arc<Self>, cost: u32) {
        let added = ONE_MESSAGE + u64::from(cost);
        let before = self.returned.fetch_add(added, AcqRel);
        let capacity = match self.capacity.load(Relaxed) {
            0 => CAPACITY_DEFAULT.get() as u64,
            capacity => capacity.into(),
        };
        let (bytes, messages) = (
            (before + added) % ONE_MESSAGE,
            (before + added) / ONE_MESSAGE,
        );
        self.changed(before, bytes >= URGENT_BYTES || messages >= capacity / 2);
    }

    fn set_capacity(self: Arc<Self>, messages: u32) {
        if self.capacity.swap(messages, Relaxed) != messages {
            let before = self.returned.fetch_or(NEW_CAPACITY, AcqRel);
            self.changed(before, true);
        }
    }

    fn is_congested(&self, waker: &Waker) -> bool {
        let returns = &self.returns;
        if !returns.is_congested.load(Acquire) {
            return false;
        }
        returns
            .state
            .lock()
            .waiting
            .insert(waker.data().addr(), waker.clone());
        // The congestion can have ended before the waker was stored.
        returns.is_congested.load(Acquire)
    }
}
