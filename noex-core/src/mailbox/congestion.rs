//! Skips the messages of nodes for which too many replies are queued.

use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker, ready};

use super::{Batch, Incoming, Info, Mailbox};
use crate::flow::Account;
use crate::id::Creation;

/// Records which items the receiver has skipped because their nodes are congested, so that it
/// examines each item only once.
#[derive(Debug, Default)]
pub(super) struct Congestion {
    nodes: Vec<Creation>,
    /// A flow control account for each of `nodes`, used to check whether it is still congested.
    accounts: Vec<Weak<dyn Account>>,
    /// The number of items that have been handled or examined since the process started.
    seen: u64,
}

impl<M> Mailbox<M> {
    /// Waits until the first item of `batch` may be handled. Called if that item is a call from a
    /// congested node. Such calls, and all later items from their nodes, stay in the batch while
    /// other items move to the front.
    #[cold]
    #[inline(never)]
    pub(crate) fn poll_uncongested(&self, batch: &mut Batch<M>, cx: &Context<'_>) -> Poll<()> {
        // Ignore congestion once the process is about to stop, so that it handles all its messages.
        while !self.is_sealed() {
            let mut state = self.state.lock();
            let handled = state.received - batch.len() as u64;
            let mut congestion = state
                .control()
                .extras()
                .congestion
                .take()
                .unwrap_or_default();
            drop(state);
            let is_ready = congestion.reorder(batch, handled, cx.waker());
            self.state.lock().control().extras().congestion = Some(congestion);
            if is_ready {
                break;
            }
            ready!(self.poll_more(batch, cx));
        }
        Poll::Ready(())
    }
}

impl Congestion {
    /// Moves the items that may be handled to the front. Returns `false` if there are none.
    fn reorder<M>(&mut self, batch: &mut Batch<M>, handled: u64, waker: &Waker) -> bool {
        let is_known = matches!(batch.get(0), Some(item) if item.is_from(&self.nodes));
        if !is_known || self.seen <= handled || !self.lasts(waker) {
            *self = Self {
                seen: handled,
                ..Self::default()
            };
        }

        let seen = (self.seen - handled) as usize;
        let items = batch.queue();
        let is_stop = |item: &Incoming<M>| matches!(item, Incoming::Info(info) if matches!(**info, Info::Stop(_)));
        // If the next unexamined item is a request to stop, handle the skipped items despite the
        // congestion, because the request must neither wait nor overtake them.
        if items.get(seen).is_some_and(is_stop) {
            return true;
        }

        let mut unseen = items.split_off(seen);
        let mut free = Vec::new();
        let mut is_mixed = false;
        while let Some(item) = unseen.pop_front_if(|item| !is_stop(item)) {
            self.seen += 1;
            let known = self.nodes.len();
            if self.skips(&item, waker) {
                is_mixed |= self.nodes.len() > known && !free.is_empty();
                items.push_back(item);
            } else {
                free.push(item);
            }
        }

        if is_mixed {
            // A node became congested during the scan, so `free` may contain items from it. Make
            // the next scan start from the beginning.
            self.seen = 0;
        }

        let is_ready = !free.is_empty() || !unseen.is_empty();
        items.append(&mut unseen);
        while let Some(item) = free.pop() {
            items.push_front(item);
        }
        is_ready
    }

    fn lasts(&self, waker: &Waker) -> bool {
        self.accounts.iter().all(|account| {
            let account = account.upgrade();
            account.is_some_and(|account| account.is_congested(waker))
        })
    }

    fn skips<M>(&mut self, item: &Incoming<M>, waker: &Waker) -> bool {
        if !item.is_from(&self.nodes)
            && item.is_congested(waker)
            && let Incoming::Encoded(call) = item
            && let Some(account) = call.account()
        {
            self.nodes.push(account.node());
            self.accounts.push(Arc::downgrade(account));
        }
        item.is_from(&self.nodes)
    }
}
