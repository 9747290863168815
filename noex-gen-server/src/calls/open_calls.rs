//! `OpenCalls`: the queued calls that stay open after their senders have stopped.
//!
//! A stopping node waits for them while they make progress. See `docs/design/calls.md`. This
//! module is not part of the public API.

use std::time::Duration;

use noex_core::call::CallGuard;
use noex_core::{EventKind, LocalNode, report};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

/// How often a stopping node checks whether its calls have been answered.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// Makes the current node wait for `call` when it stops.
pub(super) fn add(call: CallGuard) {
    let Some(node) = LocalNode::current() else {
        return;
    };
    let calls = node.extension_or_default::<OpenCalls>();
    let mut table = calls.0.lock();
    let open = &mut table.open;
    if open.len() == open.capacity() {
        open.retain(CallGuard::is_waiting);
        // The next search comes after as many new calls as are open.
        open.reserve(open.len());
    }
    open.push(call);
    table.changed_at = Some(Instant::now());
}

/// Waits until the calls that have outlived their senders are over, or none has ended for the
/// patience of the stop. A call with the default timeout has ended by then.
///
/// # Cancel safety
/// Dropping the future has no effect.
pub async fn answered(node: &LocalNode) {
    if let Some(calls) = node.extension::<OpenCalls>() {
        // Only a new low is progress, so that new calls can't postpone a lifted deadline for ever.
        let mut fewest = calls.0.lock().count_open();
        while calls.is_worth_waiting(node.stop_budget().patience()) {
            sleep(CHECK_INTERVAL).await;
            let open = calls.0.lock().count_open();
            if open < fewest {
                fewest = open;
                node.note_stop_progress();
            }
        }
    }
}

/// Like [`answered`], for at most `limit`. Logs the calls that other nodes may skip because this
/// one leaves.
pub async fn finish(node: &LocalNode, limit: Duration) {
    let Some(calls) = node.extension::<OpenCalls>() else {
        return;
    };
    let is_cut_off = timeout(limit, answered(node)).await.is_err();

    let count = calls.0.lock().count_open();
    if count > 0 {
        // Calls that have stalled may only wait for an event.
        node.count_overdue_kills(usize::from(is_cut_off));
        report!(
            warn,
            node,
            EventKind::CastsUnhandled,
            count,
            "node stops before its queued calls are answered: their servers skip those that \
             they have not begun"
        );
    }
}

/// An extension of a node. It is only added when a program needs it.
#[derive(Default)]
struct OpenCalls(Mutex<Table>);

#[derive(Default)]
struct Table {
    /// Some of these calls are over.
    open: Vec<CallGuard>,
    /// When a call was last added, or found to be over.
    changed_at: Option<Instant>,
}

impl OpenCalls {
    fn is_worth_waiting(&self, patience: Duration) -> bool {
        let mut table = self.0.lock();
        table.count_open() > 0
            && table
                .changed_at
                .is_some_and(|changed_at| changed_at.elapsed() < patience)
    }
}

impl Table {
    fn count_open(&mut self) -> usize {
        let before = self.open.len();
        self.open.retain(CallGuard::is_waiting);
        if self.open.len() < before {
            self.changed_at = Some(Instant::now());
        }
        self.open.len()
    }
}
