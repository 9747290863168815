//! Lends the tokio runtime of a node to callers that have none, such as the executor of a game.
//!
//! A future that a program can await must create its timers with this module. A caller that has a
//! runtime keeps its own timers, because its clock may be paused. The exception is [`delay`].

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::{self, Instant, Sleep, Timeout};

use crate::node::LocalNode;
use crate::task::{self, is_clock_paused};
use crate::yielding::let_others_run;

/// The future of [`delay`].
pub type Delay = Pin<Box<dyn Future<Output = ()> + Send + Sync>>;

/// Like [`sleep`], but also works on a runtime without timers. As with the timeout of a call, the
/// runtime of `node` keeps the time, and the wait ends early if that runtime shuts down.
#[must_use]
pub fn delay(node: Option<&LocalNode>, duration: Duration) -> Delay {
    let is_own = |node: &LocalNode| {
        Handle::try_current().is_ok_and(|own| own.id() == node.runtime().id() || is_clock_paused())
    };
    let Some(node) = node.filter(|node| !is_own(node)) else {
        return Box::pin(time::sleep(duration));
    };

    // The caller can't poll the timer itself: that would panic once its runtime has shut down.
    let (mut running, ended) = oneshot::channel::<()>();
    let _inside = node.runtime().enter();
    let timer = time::timeout(duration, async move { running.closed().await });
    // The task runs no code of the program, so it can't panic.
    task::spawn_on(node.runtime(), timer);
    Box::pin(async {
        // A loop of retries must not spin within one poll once each delay ends at once.
        let_others_run().await;
        let _dropped = ended.await;
    })
}

/// Like tokio's `sleep`. Without a runtime, it uses that of the current node.
pub fn sleep(duration: Duration) -> Sleep {
    lend(LocalNode::current, || time::sleep(duration))
}

/// Like tokio's `sleep_until`. Without a runtime, it uses that of the current node.
pub fn sleep_until(deadline: Instant) -> Sleep {
    lend(LocalNode::current, || time::sleep_until(deadline))
}

/// Like tokio's `timeout`. Without a runtime, it uses that of the current node.
pub fn timeout<F: Future>(duration: Duration, future: F) -> Timeout<F> {
    lend(LocalNode::current, || time::timeout(duration, future))
}

/// Like tokio's `timeout_at`. Without a runtime, it uses that of the current node.
pub fn timeout_at<F: Future>(deadline: Instant, future: F) -> Timeout<F> {
    lend(LocalNode::current, || time::timeout_at(deadline, future))
}

/// Runs `work` in the runtime of `node` if the caller has no runtime. A timer that `work` creates
/// can then be polled anywhere.
pub fn lend<T>(node: impl FnOnce() -> Option<LocalNode>, work: impl FnOnce() -> T) -> T {
    let node = if is_missing() { node() } else { None };
    let _inside = node.as_ref().map(|node| node.runtime().enter());
    work()
}

/// Polls `future` in the runtime of `node` whenever the caller has no runtime.
pub async fn lend_to<F: Future + Unpin>(node: &LocalNode, mut future: F) -> F::Output {
    poll_fn(|cx| lend(|| Some(node.clone()), || pin!(&mut future).poll(cx))).await
}

/// Polls `future` in `runtime`, so that its sockets and tasks outlive the runtime of the caller.
/// `future` must not encode or decode large values, which depends on the real runtime of a thread.
pub async fn inside<F: Future + Unpin>(runtime: &Handle, mut future: F) -> F::Output {
    poll_fn(|cx| {
        let _inside = runtime.enter();
        pin!(&mut future).poll(cx)
    })
    .await
}

/// Returns `true` if the caller runs outside of any tokio runtime.
#[must_use]
pub fn is_missing() -> bool {
    Handle::try_current().is_err()
}
