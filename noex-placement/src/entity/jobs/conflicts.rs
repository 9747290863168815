//! Logs the queues of jobs that a node loses after a partition. Users don't know of queues, so all
//! of them share one line.

use std::time::Duration;

use noex_core::{EventKind, LocalNode, Pid, report};
use parking_lot::Mutex;

/// The conflicts of this long a time have one cause.
const INTERVAL: Duration = Duration::from_secs(10);

/// The uptime of the node at the last line.
#[derive(Default)]
struct LastLine(Mutex<Option<Duration>>);

pub(super) fn report_conflict(node: &LocalNode, winner: Pid) {
    let last = node.extension_or_default::<LastLine>();
    let now = node.uptime();
    let mut last = last.0.lock();
    if last.is_some_and(|last| now < last + INTERVAL) {
        return node.count_events(EventKind::NameConflict, 1);
    }
    *last = Some(now);
    drop(last);

    let winner_node = node.node_of(winner.creation());
    report!(
        warn,
        node,
        EventKind::NameConflict,
        winner_node?,
        "another node has taken over jobs of this one, as after a partition or a pause: they \
         continue there"
    );
}
