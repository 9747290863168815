//! `Places`: the share of one queue in the `limit_per_node` of its function.

use std::future::pending;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use noex_gen_server::durable::BoxFuture;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub(super) struct Places {
    /// `None` if the function has no such limit.
    of_node: Option<Arc<Semaphore>>,
    /// The places for the attempts that are about to begin.
    taken: Vec<OwnedSemaphorePermit>,
    /// The request for one more. It is kept, so that the queues of the node get their places in
    /// turn.
    request: Option<BoxFuture<'static, OwnedSemaphorePermit>>,
}

impl Places {
    pub(super) const fn new(of_node: Option<Arc<Semaphore>>) -> Self {
        Self {
            of_node,
            taken: Vec::new(),
            request: None,
        }
    }

    /// Takes up to `wanted` places, and returns their number. Asks for one more if they are too
    /// few.
    pub(super) fn take(&mut self, wanted: usize) -> usize {
        let Some(of_node) = &self.of_node else {
            return wanted;
        };
        while self.taken.len() < wanted {
            let request = self.request.get_or_insert_with(|| {
                let acquire = Arc::clone(of_node).acquire_owned();
                Box::pin(async { acquire.await.expect("the semaphore is never closed") })
            });
            // `granted` polls it again before the queue waits.
            let mut cx = Context::from_waker(Waker::noop());
            let Poll::Ready(place) = request.as_mut().poll(&mut cx) else {
                return self.taken.len();
            };
            self.request = None;
            self.taken.push(place);
        }
        self.request = None;
        wanted
    }

    /// Waits until the request is granted.
    pub(super) async fn granted(&mut self) {
        let Some(request) = &mut self.request else {
            return pending().await;
        };
        let place = request.await;
        self.request = None;
        self.taken.push(place);
    }

    /// Returns the place for an attempt that begins.
    pub(super) fn next(&mut self) -> Option<OwnedSemaphorePermit> {
        self.taken.pop()
    }

    /// Gives back the places that no attempt has got.
    pub(super) fn release(&mut self) {
        // The request would get one of them at once, and wake the queue again.
        if !self.taken.is_empty() {
            self.request = None;
        }
        self.taken.clear();
    }
}
