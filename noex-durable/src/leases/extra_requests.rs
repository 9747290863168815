//! Runs batches on the extra connections of a backend, while its main connection is busy.
//!
//! Overlapping batches keep the row of the lease locked, and a takeover can't wait for that lock:
//! PostgreSQL lets new shared row locks pass a waiting exclusive one. With an advisory lock, or a
//! lease row for each connection, a node of an earlier release would take over without waiting for
//! the batches.

use std::convert::Infallible;
use std::future::{pending, poll_fn};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::lease::{Lease, State};
use super::spread::Spread;
use crate::backend::{ExtraConnection, ExtraConnections};

/// After this time without a connection, a queue checks whether it still needs one.
const ACQUIRE_TIMEOUT: Duration = Duration::from_secs(1);

/// The work on one batch. It returns `None` if the lease is lost.
pub(super) type ExtraRequest<'a> = Pin<Box<dyn Future<Output = Option<()>> + Send + 'a>>;

/// A queue that can use extra connections.
pub(super) trait ExtraWork: Sync {
    /// Is notified when [`is_due`](Self::is_due) may have become true.
    fn wake_up(&self) -> &Notify;

    fn is_due(&self) -> bool;

    /// Takes a batch out of the queue, if one is still due.
    fn start<'a>(&'a self, extra: Box<dyn ExtraConnection + 'a>) -> Option<ExtraRequest<'a>>;
}

impl Lease {
    /// Returns when the lease is lost.
    pub(super) async fn run_extra(&self, work: &dyn ExtraWork) -> Option<Infallible> {
        let Some(extras) = self.backend().extra_connections() else {
            return pending().await;
        };
        let mut running = Vec::new();
        loop {
            let next = tokio::select! {
                biased;
                () = poll_fn(|cx| poll_until_lost(&mut running, cx)) => return None,
                next = self.next_request(extras, work) => next,
            };
            running.push(next);
        }
    }

    /// Overlapping batches keep the row of the lease locked. So they must stop before another node
    /// tries to remove it.
    pub(super) fn may_use_extras(&self) -> bool {
        self.is_valid() && !self.is_stalled()
    }

    pub(super) fn available_extras(&self) -> usize {
        match self.backend().extra_connections() {
            Some(extras) if self.may_use_extras() => extras.available(),
            Some(_) | None => 0,
        }
    }

    /// Records that a batch which was `sent` at this time has succeeded.
    pub(super) fn record_speed(
        &self,
        spread: fn(&mut State) -> &mut Spread,
        items: usize,
        sent: Instant,
    ) {
        if let Some(extras) = self.backend().extra_connections() {
            let time_min = extras.batch_time_min();
            let now = Instant::now().into_std();
            self.with(|state| spread(state).handle_answer(items, time_min, sent.into_std(), now));
        }
    }

    async fn next_request<'a>(
        &self,
        extras: &'a dyn ExtraConnections,
        work: &'a dyn ExtraWork,
    ) -> ExtraRequest<'a> {
        loop {
            while !work.is_due() || !self.may_use_extras() {
                work.wake_up().notified().await;
            }
            if let Ok(extra) = timeout(ACQUIRE_TIMEOUT, extras.acquire()).await
                && self.may_use_extras()
                && let Some(request) = work.start(extra)
            {
                return request;
            }
        }
    }
}

/// Polls all requests, and removes those that have finished.
fn poll_until_lost(running: &mut Vec<ExtraRequest<'_>>, cx: &mut Context<'_>) -> Poll<()> {
    let mut index = 0;
    while index < running.len() {
        match running[index].as_mut().poll(cx) {
            Poll::Pending => index += 1,
            Poll::Ready(Some(())) => drop(running.remove(index)),
            Poll::Ready(None) => return Poll::Ready(()),
        }
    }
    Poll::Pending
}
