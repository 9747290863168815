//! `Shortage`: why signals to a peer wait or are refused because of their bytes, and its warning.

use std::sync::Arc;
use std::time::Duration;

use noex_core::{EventKind, LocalNode, Target, report};
use tokio::time::{Instant, sleep};

use super::queue::LaneQueue;
use crate::proto::flow::Window;

/// How long messages may wait for credit without a warning. Short waits are normal in a burst.
const FIRST_REPORT_DELAY: Duration = Duration::from_secs(1);

/// The time between two warnings about one peer.
const REPORT_INTERVAL: Duration = Duration::from_mins(1);

/// Why a limit was reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// Most messages with credit were not written at this time.
    Unsent(Instant),
    /// They were written soon afterwards.
    Burst,
    Receiver,
    Replies,
}

/// A limit in bytes that holds up signals to a peer.
#[derive(Debug)]
pub(super) struct Shortage {
    pub(super) cause: Cause,
    /// The receiver that holds the largest part of the window.
    receiver: Option<Target>,
    used_bytes: usize,
    limit_bytes: usize,
    /// How many signals were refused since the last warning.
    pub(super) refused: u64,
    /// How many messages wait.
    pub(super) waiting: usize,
}

impl Shortage {
    /// Describes a window. `unsent` bytes of messages have credit, but are not written yet.
    pub(super) fn of_window<W>(window: &Window<W>, unsent: usize) -> Self {
        Self {
            cause: if unsent > window.used() / 2 {
                Cause::Unsent(Instant::now())
            } else {
                Cause::Receiver
            },
            receiver: window.largest_holder().cloned(),
            ..Self::of_queue(window.used(), window.size())
        }
    }

    /// Describes the queue of the signals that need no credit.
    pub(super) const fn of_queue(used_bytes: usize, limit_bytes: usize) -> Self {
        Self {
            cause: Cause::Replies,
            receiver: None,
            used_bytes,
            limit_bytes,
            refused: 0,
            waiting: 0,
        }
    }

    /// Records that all queued messages are written. Before that, a burst looks like a slow network.
    pub(super) fn handle_all_written(&mut self) {
        if matches!(self.cause, Cause::Unsent(since) if since.elapsed() < FIRST_REPORT_DELAY) {
            self.cause = Cause::Burst;
        }
    }

    fn log(self, own: &LocalNode, queue: &LaneQueue) {
        let Self {
            cause,
            receiver,
            used_bytes,
            limit_bytes,
            refused,
            waiting,
        } = self;
        let cause = match cause {
            Cause::Unsent(_) => "the network is too slow, or that node is frozen",
            Cause::Burst => "a burst did not fit into the window: see memory_budget on that node",
            Cause::Receiver => "the receiver is slower than its senders",
            Cause::Replies => "that node reads replies too slowly for send_queue_size_max",
        };
        let (pid, name, key) = match receiver {
            Some(Target::Process(pid)) => (Some(pid), None, None),
            Some(Target::Named { name, .. }) => (None, Some(name), None),
            Some(Target::Keyed { id, .. }) => (None, None, Some(format!("{:?}", id.key))),
            Some(_) | None => (None, None, None),
        };

        let node = own.node_of(queue.ends.remote);
        report!(
            warn,
            own,
            EventKind::WindowFull,
            node?,
            cause,
            pid?,
            name?,
            key?,
            used_bytes,
            limit_bytes,
            refused,
            waiting,
            "too many bytes are on their way to another node: casts are refused and calls wait"
        );
    }
}

/// Warns at intervals while signals in `queue` are refused, or wait for bytes. Never completes.
pub(crate) async fn report_shortages(own: LocalNode, queue: Arc<LaneQueue>) {
    loop {
        queue.ran_short().await;
        sleep(FIRST_REPORT_DELAY).await;
        while let Some(shortage) = queue.take_shortage() {
            shortage.log(&own, &queue);
            sleep(REPORT_INTERVAL).await;
        }
    }
}
