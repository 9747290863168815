//! `only_when_woken`: shields a future from the wake-ups of the others in its task.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

struct Flag {
    is_woken: Arc<AtomicBool>,
    task: Waker,
}

/// Polls `future` only after its own wake-ups. It must stay in the task that first polls it.
pub(super) async fn only_when_woken<F: Future>(is_woken: Arc<AtomicBool>, future: F) -> F::Output {
    is_woken.store(true, Ordering::Release);
    let flag = Arc::new(Flag {
        is_woken,
        task: poll_fn(|cx| Poll::Ready(cx.waker().clone())).await,
    });
    let waker = Waker::from(Arc::clone(&flag));
    let mut future = pin!(future);
    poll_fn(|_task| {
        if !flag.is_woken.swap(false, Ordering::AcqRel) {
            return Poll::Pending;
        }
        future.as_mut().poll(&mut Context::from_waker(&waker))
    })
    .await
}

impl Wake for Flag {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.task.wake_by_ref();
    }
}
