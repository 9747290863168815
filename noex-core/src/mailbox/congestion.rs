//! Skips the messages of nodes for which too many replies are queued.

use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker, ready};

use super::batch::AnyBatch;
use super::incoming::ItemRef;
use super::{AnyMailbox, Batch, Incoming, Mailbox};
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
    /// Replaces the item in `place`, a call from a congested node, with the next item that may be
    /// handled. Such calls, and all later items from their nodes, stay in `batch` while other items
    /// move to the front.
    #[cold]
    #[inline(never)]
    pub(crate) fn poll_uncongested(
        &self,
        place: &mut Option<Incoming<M>>,
        batch: &mut Batch<M>,
        cx: &Context<'_>,
    ) -> Poll<()> {
        if let Some(call) = place.take() {
            batch.push_front(call);
        }
        while !self.as_any().reorder(batch, cx.waker()) {
            ready!(self.poll_more(batch, cx));
        }
        *place = batch.pop_front();
        self.as_any().update_batch_len(batch.len());
        Poll::Ready(())
    }
}

impl AnyMailbox<'_> {
    /// Moves the items that may be handled to the front. Returns `false` if there are none.
    fn reorder(&self, batch: &mut dyn AnyBatch, waker: &Waker) -> bool {
        let mut locked = self.locked.lock();
        // Ignore congestion once the process is about to stop, so that it handles all its messages.
        if locked.state.phase.is_sealed() {
            return true;
        }
        let handled = locked.state.received - batch.len() as u64;
        let mut congestion = locked.state.extras().congestion.take().unwrap_or_default();
        drop(locked);
        let is_ready = congestion.reorder(batch, handled, waker);
        self.locked.lock().state.extras().congestion = Some(congestion);
        is_ready
    }
}

impl Congestion {
    fn reorder(&mut self, batch: &mut dyn AnyBatch, handled: u64, waker: &Waker) -> bool {
        let is_known = matches!(batch.view(0), Some(item) if item.is_from(&self.nodes));
        if !is_known || self.seen <= handled || !self.lasts(waker) {
            *self = Self {
                seen: handled,
                ..Self::default()
            };
        }

        let seen = (self.seen - handled) as usize;
        // If the next unexamined item is a request to stop, handle the skipped items despite the
        // congestion, because the request must neither wait nor overtake them.
        if batch.view(seen).is_some_and(ItemRef::is_stop) {
            return true;
        }

        let mut is_free = vec![false; batch.len() - seen];
        let mut has_free = false;
        let mut is_mixed = false;
        let mut index = seen;
        while let Some(item) = batch.view(index)
            && !item.is_stop()
        {
            self.seen += 1;
            let known = self.nodes.len();
            if self.skips(item, waker) {
                is_mixed |= self.nodes.len() > known && has_free;
            } else {
                is_free[index - seen] = true;
                has_free = true;
            }
            index += 1;
        }

        if is_mixed {
            // A node became congested during the scan, so some free items may be from it. Make
            // the next scan start from the beginning.
            self.seen = 0;
        }

        batch.move_to_front(&is_free);
        has_free || index < batch.len()
    }

    fn lasts(&self, waker: &Waker) -> bool {
        self.accounts.iter().all(|account| {
            let account = account.upgrade();
            account.is_some_and(|account| account.is_congested(waker))
        })
    }

    fn skips(&mut self, item: ItemRef<'_>, waker: &Waker) -> bool {
        if !item.is_from(&self.nodes)
            && item.is_congested(waker)
            && let ItemRef::Encoded(call) = item
            && let Some(account) = call.account()
        {
            self.nodes.push(account.node());
            self.accounts.push(Arc::downgrade(account));
        }
        item.is_from(&self.nodes)
    }
}
