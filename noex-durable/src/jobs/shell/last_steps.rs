//! The steps that are running when a queue stops: how long they have, and the wait for them.
//!
//! On the last host, attempts begin no step after 4 s, so that a job with many steps can't use up
//! the stop. A running attempt is no progress of a stop without a deadline, because its step may
//! hang.

use std::time::Duration;

use noex_core::LocalNode;
use noex_core::stop_budget::{JOB_GRACE_TIME, StopMark};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// The number of attempts that run on a node.
#[derive(Debug, Default)]
pub(super) struct RunningAttempts(watch::Sender<usize>);

/// Counts an attempt for as long as it exists.
pub(super) struct CountedAttempt(watch::Sender<usize>);

impl RunningAttempts {
    pub(super) fn count(&self) -> CountedAttempt {
        self.0.send_modify(|count| *count += 1);
        CountedAttempt(self.0.clone())
    }

    pub(super) async fn ended(&self) {
        let mut count = self.0.subscribe();
        let _has_sender = count.wait_for(|count| *count == 0).await;
    }
}

impl Drop for CountedAttempt {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}

/// Waits until no attempt of a job runs on `node`.
pub async fn attempts_ended(node: &LocalNode) {
    node.extension_or_default::<RunningAttempts>().ended().await;
}

/// Returns when the attempts are interrupted that were asked to stop at the time `since`. If their
/// node stops, that is when its deadline requires it, so the result can move to a later time.
pub(super) fn interrupt_time(node: &LocalNode, since: Instant) -> Instant {
    let earliest = since + JOB_GRACE_TIME;
    match node.stop_time(StopMark::Steps) {
        Some(time) => time.max(earliest),
        None => earliest,
    }
}

/// Waits until `delay` after the [`interrupt_time`].
pub(super) async fn after_interrupt_time(node: &LocalNode, since: Instant, delay: Duration) {
    loop {
        let end = interrupt_time(node, since) + delay;
        if Instant::now() >= end {
            return;
        }
        sleep_until(end).await;
    }
}
