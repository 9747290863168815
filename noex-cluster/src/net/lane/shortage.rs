//! `Shortage`: why signals to a peer wait or are refused because of their bytes, and its warning.

use std::sync::Arc;
use std::time::Duration;

use noex_core::{EventKind, LocalNode, Target, report};
use tokio::time::sleep;

use super::queue::LaneQueue;
use crate::proto::flow::Window;

/// How long messages may wait for credit without a warning. Short waits are normal in a burst.
const FIRST_REPORT_DELAY: Duration = Duration::from_secs(1);

/// The time between two warnings about one peer.
const REPORT_INTERVAL: Duration = Duration::from_mins(1);

/// A limit in bytes that holds up signals to a peer.
#[derive(Debug)]
pub(super) struct Shortage {
    cause: &'static str,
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
                "the network is too slow, or that node is frozen"
            } else {
                "the receiver is slower than its senders"
            },
            receiver: window.largest_holder().cloned(),
            ..Self::of_queue(window.used(), window.size())
        }
    }

    /// Describes the queue of the signals that need no credit.
    pub(super) const fn of_queue(used_bytes: usize, limit_bytes: usize) -> Self {
        Self {
            cause: "that node reads replies too slowly for send_queue_size_max",
            receiver: None,
            used_bytes,
            limit_bytes,
            refused: 0,
            waiting: 0,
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
