//! `WakeQueue`: lets one task wait for many futures, and poll only those that were woken.
//!
//! Unlike with `FuturesUnordered`, the owner keeps the futures. So it can poll all of them once
//! without yielding, and this code is not compiled again for each type of future.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Wake, Waker, ready};

use parking_lot::Mutex;
use tokio::task::coop::poll_proceed;

/// The keys of the futures that need a poll, in the order in which they were woken.
#[derive(Default)]
pub(crate) struct WakeQueue(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    woken: VecDeque<Arc<KeyWaker>>,
    task: Option<Waker>,
}

/// The waker of one future.
struct KeyWaker {
    key: usize,
    /// Keeps a future that is woken many times from filling the queue.
    is_queued: AtomicBool,
    queue: Weak<Mutex<State>>,
}

impl WakeQueue {
    /// Returns the waker for a new future, which the caller then polls for the first time.
    pub(crate) fn waker(&self, key: usize) -> Waker {
        Waker::from(self.key_waker(key, false))
    }

    /// Adds a new future, and leaves its first poll to [`poll_woken`](Self::poll_woken), which the
    /// caller must call next.
    pub(crate) fn push(&self, key: usize) {
        let waker = self.key_waker(key, true);
        self.0.lock().woken.push_back(waker);
    }

    /// Calls `poll` for each future that was woken, until it returns `Ready`. A future can still be
    /// woken after it has finished.
    pub(crate) fn poll_woken(
        &self,
        cx: &mut Context<'_>,
        poll: &mut dyn FnMut(usize, &mut Context<'_>) -> Poll<()>,
    ) -> Poll<()> {
        let task = cx.waker().clone();
        let mut state = self.0.lock();
        let previous_task = state.task.replace(task);
        // A future that wakes itself in order to yield has to wait for the next poll of the task.
        let count = state.woken.len();
        drop(state);
        drop(previous_task);

        for _ in 0..count {
            // Without tokio's budget, each of the remaining futures would only wake itself again.
            // Dropping the guard spends none.
            drop(ready!(poll_proceed(cx)));

            let Some(woken) = self.0.lock().woken.pop_front() else {
                break;
            };
            // The swap makes the cause of a wake-up visible, even if that found the flag set.
            woken.is_queued.swap(false, Ordering::AcqRel);
            let key = woken.key;
            if poll(key, &mut Context::from_waker(&Waker::from(woken))).is_ready() {
                return Poll::Ready(());
            }
        }
        Poll::Pending
    }

    fn key_waker(&self, key: usize, is_queued: bool) -> Arc<KeyWaker> {
        Arc::new(KeyWaker {
            key,
            is_queued: AtomicBool::new(is_queued),
            queue: Arc::downgrade(&self.0),
        })
    }
}

impl Wake for KeyWaker {
    fn wake(self: Arc<Self>) {
        if self.is_queued.swap(true, Ordering::AcqRel) {
            return;
        }
        let Some(queue) = self.queue.upgrade() else {
            return;
        };
        let mut state = queue.lock();
        state.woken.push_back(self);
        let task = state.task.take();
        drop(state);
        if let Some(task) = task {
            task.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::pin::pin;

    use tokio::task::coop::consume_budget;

    use super::*;

    #[test]
    fn a_poll_visits_each_woken_future_once_even_if_it_wakes_itself() {
        let queue = WakeQueue::default();
        let wakers = [0, 1, 2].map(|key| queue.waker(key));
        for key in [2, 0, 2] {
            wakers[key].wake_by_ref();
        }

        let mut polled = Vec::new();
        let mut yields = |key, cx: &mut Context<'_>| {
            polled.push(key);
            cx.waker().wake_by_ref();
            Poll::Pending
        };
        let mut cx = Context::from_waker(Waker::noop());
        assert!(queue.poll_woken(&mut cx, &mut yields).is_pending());
        assert!(queue.poll_woken(&mut cx, &mut yields).is_pending());
        assert_eq!(polled, [2, 0, 2, 0]);
    }

    #[tokio::test]
    async fn no_future_is_polled_while_the_task_has_no_budget() {
        const FUTURES: usize = 1_000;
        let queue = WakeQueue::default();
        for key in 0..FUTURES {
            queue.push(key);
        }

        let mut polls = 0;
        let mut spends_budget = |_key, cx: &mut Context<'_>| {
            polls += 1;
            pin!(consume_budget()).poll(cx)
        };
        for _ in 0..FUTURES {
            poll_fn(|cx| queue.poll_woken(cx, &mut spends_budget)).await;
        }
        assert_eq!(polls, FUTURES);
    }
}
