//! `QueuedCalls`: the queued calls that stay open after their senders have stopped.
//!
//! A stopping node waits for them while they make progress. See `docs/design/ordered-calls.md`.

use std::cell::Cell;
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::CallGuard;
use crate::node::LocalNode;
use crate::process::current_process;
use crate::{EventKind, report};

/// How often a stopping node checks whether its calls have been answered.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

thread_local! {
    /// Whether this thread is dropping the state of a server that has stopped.
    static IS_DROPPING_STATE: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work`, which drops the state of a server that has stopped, and must not panic.
#[doc(hidden)]
#[inline]
pub fn dropping_state<T>(work: impl FnOnce() -> T) -> T {
    let outer = IS_DROPPING_STATE.replace(true);
    let done = work();
    IS_DROPPING_STATE.set(outer);
    done
}

/// Returns `true` if the exit of a server drops the value that the running code is dropping.
#[doc(hidden)]
#[must_use]
pub fn is_dropped_by_exit() -> bool {
    if IS_DROPPING_STATE.get() {
        return true;
    }
    let Some(process) = current_process() else {
        return false;
    };
    let mailbox = process.mailbox();
    if process.is_server() {
        mailbox.header.is_exiting() || thread::panicking() || mailbox.is_sealed()
    } else {
        // The program has cancelled any other task on purpose.
        mailbox.has_lost_parent()
    }
}

/// A queued call whose reply has not arrived.
#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
pub struct OpenCall(pub(super) CallGuard);

impl OpenCall {
    /// Makes the current node wait for the call when it stops.
    pub fn delay_node_stop(self) {
        let Some(node) = LocalNode::current() else {
            return;
        };
        let calls = node.extension_or_default::<QueuedCalls>();
        let mut table = calls.0.lock();
        let open = &mut table.open;
        if open.len() == open.capacity() {
            open.retain(CallGuard::is_waiting);
            // The next search comes after as many new calls as are open.
            open.reserve(open.len());
        }
        open.push(self.0);
        table.changed_at = Some(Instant::now());
    }
}

impl LocalNode {
    /// Waits until the calls that have outlived their senders are over, or none has ended for the
    /// patience of the stop. A call with the default timeout has ended by then.
    ///
    /// # Cancel safety
    /// Dropping the future has no effect.
    #[doc(hidden)]
    pub async fn queued_calls_answered(&self) {
        if let Some(calls) = self.extension::<QueuedCalls>() {
            // Only a new low is progress, so that new calls can't postpone a lifted deadline for ever.
            let mut fewest = calls.0.lock().count_open();
            while calls.is_worth_waiting(self.stop_budget().patience()) {
                sleep(CHECK_INTERVAL).await;
                let open = calls.0.lock().count_open();
                if open < fewest {
                    fewest = open;
                    self.note_stop_progress();
                }
            }
        }
    }

    /// Like [`queued_calls_answered`](Self::queued_calls_answered), for at most `limit`. Logs the calls
    /// that other nodes may skip because this one leaves.
    #[doc(hidden)]
    pub async fn finish_queued_calls(&self, limit: Duration) {
        let Some(calls) = self.extension::<QueuedCalls>() else {
            return;
        };
        let is_cut_off = timeout(limit, self.queued_calls_answered()).await.is_err();

        let count = calls.0.lock().count_open();
        if count > 0 {
            // Calls that have stalled may only wait for an event.
            self.count_overdue_kills(usize::from(is_cut_off));
            report!(
                warn,
                self,
                EventKind::CastsUnhandled,
                count,
                "node stops before its queued calls are answered: their servers skip those that \
                 they have not begun"
            );
        }
    }
}

/// An extension of a node. It is only added when a program needs it.
#[derive(Default)]
struct QueuedCalls(Mutex<Table>);

#[derive(Default)]
struct Table {
    /// Some of these calls are over.
    open: Vec<CallGuard>,
    /// When a call was last added, or found to be over.
    changed_at: Option<Instant>,
}

impl QueuedCalls {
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
