//! Skips the messages of nodes for which too many replies are queued.

use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker, ready};

use super::{Batch, Incoming, Info, Mailbox};
use crate::flow::Account;
use crate::id::Creation;

/// What the receiver has skipped, so that it looks at each item only once during a congestion.
#[derive(Debug, Default)]
pub(super) struct Congestion {
    nodes: Vec<Creation>,
    /// An account of each of these nodes.
    accounts: Vec<Weak<dyn Account>>,
    /// The number of items since the start of the process that were handled or looked at.
    seen: u64,
}

impl<M> Mailbox<M> {
    /// Waits until the first item of `batch` may be handled. It is a call from a congested node.
    /// Such calls stay in the batch, and so does everything that their nodes have sent later.
    #[cold]
    #[inline(never)]
    pub(crate) fn poll_uncongested(&self, batch: &mut Batch<M>, cx: &Context<'_>) -> Poll<()> {
        // A process that is about to stop handles all its messages.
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
        let lasts = |it: &Weak<dyn Account>| it.upgrade().is_some_and(|it| it.is_congested(waker));
        let is_known = batch
            .iter()
            .next()
            .is_some_and(|it| it.is_from(&self.nodes));
        if !is_known || self.seen <= handled || !self.accounts.iter().all(lasts) {
            *self = Self {
                seen: handled,
                ..Self::default()
            };
        }
        let seen = (self.seen - handled) as usize;
        let items = batch.queue();
        let is_stop =
            |it: &Incoming<M>| matches!(it, Incoming::Info(it) if matches!(**it, Info::Stop(_)));
        // A request to stop waits for no congestion, and overtakes nothing.
        if items.get(seen).is_some_and(is_stop) {
            return true;
        }
        let (mut unseen, mut free) = (items.split_off(seen), Vec::new());
        let mut is_mixed = false;
        while let Some(item) = unseen.pop_front_if(|it| !is_stop(it)) {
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
            // A node became congested during the scan, and may have items among the free ones.
            self.seen = 0;
        }
        let is_ready = !free.is_empty() || !unseen.is_empty();
        items.append(&mut unseen);
        free.into_iter().rev().for_each(|it| items.push_front(it));
        is_ready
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
