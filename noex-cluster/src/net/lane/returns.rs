//! `Returns`: the flow control credit that the processes of this node return to one peer.

use std::sync::Arc;
use std::sync::atomic::Ordering::{AcqRel, Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize};
use std::task::Waker;

use bytes::BytesMut;
use noex_core::flow::Account;
use noex_core::mailbox::CAPACITY_DEFAULT;
use noex_core::process::wake;
use noex_core::sorted::SortedMap;
use noex_core::{Creation, Target};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::budget::Budget;
use crate::proto::flow::{FlowError, WINDOW_MIN, excess_max, window_size};
use crate::proto::wire::{FlowFrame, Returned, SessionEnds, Size, put_flow};

/// Once a receiver has this many bytes of credit to return, the credit is written at once instead
/// of waiting for other frames.
const URGENT_BYTES: u64 = WINDOW_MIN as u64 / 8;

/// The amount that one message adds to [`ReceiverAccount::returned`]. That value packs a byte count
/// (low 36 bits), a message count (above them), and the flag `NEW_CAPACITY`.
const ONE_MESSAGE: u64 = 1 << 36;
const NEW_CAPACITY: u64 = 1 << 63;

/// The state for returning credit to one peer. It is shared between the receiving processes and the
/// writer of the lane.
#[derive(Debug)]
pub(super) struct Returns {
    ends: SessionEnds,
    budget: Arc<Budget>,
    /// Wakes the writer.
    pub(super) wake: Notify,
    /// The credit in bytes that was charged for received messages and not returned yet, for the
    /// window of small messages and that of large ones.
    used: [AtomicUsize; 2],
    /// The largest window size ever announced to the peer. Received messages are checked against
    /// it, because the peer may not have received a later, smaller size yet.
    window_max: AtomicUsize,
    is_urgent: AtomicBool,
    is_congested: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    is_open: bool,
    /// The window size that was last announced to the peer.
    window: usize,
    /// The accounts with credit or a new capacity to report in the next write.
    changed: Vec<Arc<ReceiverAccount>>,
    /// The wakers of the processes that wait until the lane is no longer congested, keyed by the
    /// waker's address. Each has its place in the order of waking, because addresses differ from
    /// run to run.
    waiting: SortedMap<usize, (usize, Waker)>,
    /// The credit that was in use when the lane was closed.
    left_over: usize,
}

/// The credit that one receiver has returned since the last write.
#[derive(Debug)]
pub(super) struct ReceiverAccount {
    pub(super) to: Target,
    pub(super) size: Size,
    returned: AtomicU64,
    /// The capacity of the receiver's mailbox, or 0 if it has the default capacity.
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

    /// Adds this session to those that share the memory budget. The next write announces the window
    /// size to the peer.
    pub(super) fn open(&self) {
        self.state.lock().is_open = true;
        self.budget.sessions.fetch_add(1, Relaxed);
        self.is_urgent.store(true, Release);
    }

    /// Releases this session's share of the memory budget, except for the bytes that its messages
    /// still occupy in mailboxes.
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

    /// Charges a received message against its window. Fails if the peer has exceeded its credit.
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

    /// Wakes the writer to announce a smaller window if this session's share of the memory budget
    /// has shrunk, for example because other sessions have opened.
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

    /// Sets whether the lane is congested with replies. While it is, processes don't handle calls
    /// from this peer.
    #[inline]
    pub(super) fn set_congested(&self, is_congested: bool) {
        if self.is_congested.load(Relaxed) != is_congested {
            self.is_congested.store(is_congested, Release);
            let waiting = std::mem::take(&mut self.state.lock().waiting);
            let waiting: SortedMap<usize, Waker> = waiting.into_values().collect();
            waiting.into_values().for_each(wake);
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

/// Runs when the last message of the session has left its mailbox, and returns the remaining bytes
/// to the budget.
impl Drop for Returns {
    fn drop(&mut self) {
        self.budget
            .left_over
            .fetch_sub(self.state.get_mut().left_over, Relaxed);
    }
}

impl ReceiverAccount {
    /// Notifies the writer that `returned` has changed. `before` is its previous value.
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
        let bytes = (before + added) % ONE_MESSAGE;
        let messages = (before + added) / ONE_MESSAGE;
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
        let mut state = returns.state.lock();
        let place = state.waiting.len();
        state
            .waiting
            .entry(waker.data().addr())
            .or_insert_with(|| (place, waker.clone()))
            .1
            .clone_from(waker);
        drop(state);
        // Check again, because the congestion may have ended before the waker was stored.
        returns.is_congested.load(Acquire)
    }
}
