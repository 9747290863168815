//! `QueuedCalls`: the queued calls that a node follows after their senders have stopped.
//!
//! A call that outlives its sender delays the node's stop. A call that was cancelled by its sender's
//! exit is logged, but only once its server is known to skip it. See `docs/design/ordered-calls.md`.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::{CallError, CallGuard};
use crate::id::{CallRef, Pid};
use crate::node::LocalNode;
use crate::process::{Unanswered, current_process};
use crate::sorted::SortedMap;
use crate::{EventKind, report};

/// How often a stopping node checks whether its calls have been answered.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// How long a stopping node waits to learn whether its cancelled calls were skipped.
const CANCELLED_TIMEOUT: Duration = Duration::from_secs(1);

/// How many cancelled calls are still followed after the table is pruned. A node that is lost never
/// answers, and a call can have any timeout.
const CANCELLED_MAX: usize = 1 << 16;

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

/// An extension of a node. It is only added when a program needs it.
#[derive(Default)]
struct QueuedCalls(Mutex<Table>);

#[derive(Default)]
struct Table {
    /// The calls that outlive their senders. Some of them are over.
    outliving: Vec<CallGuard>,
    /// The calls that were cancelled by an exit, and have not been answered or skipped.
    cancelled: SortedMap<Key, Cancelled>,
    /// The size of `cancelled` at which the calls that are over are removed next.
    prune_at: usize,
    /// The numbers of skipped calls that are not logged yet.
    skipped: SortedMap<Parties, usize>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    /// The address and the generation of a reply cell.
    Local(usize, u64),
    Encoded(CallRef),
}

struct Cancelled {
    parties: Parties,
    end: End,
}

/// When a cancelled call no longer needs to be followed.
enum End {
    Answer(CallGuard),
    /// After its deadline, a server would have skipped the call anyway.
    Deadline(Instant),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Parties {
    sender: Sender,
    to: &'static str,
}

/// A server that is exiting. A state that has moved is dropped outside of its process.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Sender {
    pid: Option<Pid>,
    server: Option<&'static str>,
}

impl Key {
    fn local(guard: CallGuard) -> Self {
        let (cell, generation) = guard.id();
        Self::Local(cell, generation)
    }
}

impl Table {
    fn prune(&mut self, now: Instant) {
        self.cancelled.retain(|_, call| match call.end {
            End::Answer(guard) => !guard.is_answered(),
            End::Deadline(deadline) => now < deadline,
        });
        self.prune_at = 2 * self.cancelled.len();
    }
}

/// A queued call whose reply has not arrived.
#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
pub struct OpenCall {
    pub(super) guard: CallGuard,
    /// Set if the request was encoded.
    pub(super) encoded: Option<CallRef>,
}

impl OpenCall {
    /// Makes the current node wait for the call when it stops.
    pub fn delay_node_stop(self) {
        let Some(node) = LocalNode::current() else {
            return;
        };
        let calls = node.extension_or_default::<QueuedCalls>();
        let outliving = &mut calls.0.lock().outliving;
        if outliving.len() == outliving.capacity() {
            outliving.retain(CallGuard::is_waiting);
            // The next search comes after as many new calls as are open.
            outliving.reserve(outliving.len());
        }
        outliving.push(self.guard);
    }

    /// Must be called before the call is cancelled. If that happens because its sender exits, the node
    /// logs a warning when the server, of the type `to`, skips the call.
    #[cold]
    pub fn note_cancellation(self, to: &'static str) {
        let Some(sender) = exiting_sender() else {
            return;
        };
        let Some(node) = LocalNode::current() else {
            return;
        };
        let (key, end) = match (self.encoded, self.guard.deadline(&node)) {
            (_, None) => return,
            (None, Some(_)) => (Key::local(self.guard), End::Answer(self.guard)),
            (Some(call), Some(deadline)) => (Key::Encoded(call), End::Deadline(deadline)),
        };

        let calls = node.extension_or_default::<QueuedCalls>();
        let mut table = calls.0.lock();
        if table.cancelled.len() >= table.prune_at.min(2 * CANCELLED_MAX) {
            table.prune(Instant::now());
            while table.cancelled.len() > CANCELLED_MAX {
                table.cancelled.pop_first();
            }
        }
        let parties = Parties { sender, to };
        table.cancelled.insert(key, Cancelled { parties, end });
    }
}

/// Returns `true` if the exit of a server drops the value that the running code is dropping.
#[doc(hidden)]
#[must_use]
pub fn is_dropped_by_exit() -> bool {
    exiting_sender().is_some()
}

/// Returns the server whose exit drops the value that the running code is dropping, if any.
fn exiting_sender() -> Option<Sender> {
    let is_state = IS_DROPPING_STATE.get();
    let Some(process) = current_process() else {
        return if is_state {
            Some(Sender::default())
        } else {
            None
        };
    };

    let server = process.origin().process_type().server_type();
    if server.is_some() {
        // After an exit signal, the mailbox is sealed before the state is dropped.
        if !is_state && !process.mailbox().is_sealed() {
            return None;
        }
        let pid = Some(process.pid());
        return Some(Sender { pid, server });
    }

    if is_state {
        return Some(Sender::default());
    }

    // This is a task. If its server still runs, the program has cancelled the call on purpose.
    let node = process.node();
    let parent = process.parent()?;
    // A server that is killed does not wait for its tasks.
    let ends_after_server = process.mailbox().header.is_exiting() && !node.is_alive(parent);
    if !node.has_leftovers(parent) && !process.mailbox().has_lost_parent() && !ends_after_server {
        return None;
    }
    let server = match node.process(parent) {
        Some(parent) => parent.origin().process_type().server_type(),
        None => None,
    };
    let pid = Some(parent);
    Some(Sender { pid, server })
}

impl LocalNode {
    /// Records that the cancelled call of `guard` was found in a queue, so that it will not run.
    #[cold]
    pub(super) fn note_skipped(&self, guard: CallGuard) {
        if let Some(calls) = self.extension::<QueuedCalls>() {
            let cancelled = calls.0.lock().cancelled.remove(&Key::local(guard));
            if let Some(Cancelled { parties, .. }) = cancelled {
                self.count_skipped(calls, parties);
            }
        }
    }

    /// Records that a server has exited without answering these calls. It may have dropped a request
    /// before its sender's exit cancelled the call, so no queue has found that one.
    #[cold]
    pub(crate) fn note_unanswered(&self, unanswered: &[Unanswered]) {
        let Some(calls) = self.extension::<QueuedCalls>() else {
            return;
        };
        for call in unanswered {
            let Unanswered::Local(replier) = call else {
                continue;
            };
            let cell = replier.cell_addr();
            let uses = Key::Local(cell, 0)..=Key::Local(cell, u64::MAX);
            let is_open = |_: &Key, call: &mut Cancelled| matches!(call.end, End::Answer(guard) if !guard.is_answered());
            let cancelled = calls.0.lock().cancelled.extract_if(uses, is_open).next();
            if let Some((_, Cancelled { parties, .. })) = cancelled {
                self.count_skipped(Arc::clone(&calls), parties);
            }
        }
    }

    /// Handles the answer to an encoded call that is already over, with its `error` if it has failed.
    #[cold]
    pub(crate) fn note_late_answer(&self, call: CallRef, error: Option<&CallError>) {
        let Some(calls) = self.extension::<QueuedCalls>() else {
            return;
        };
        let cancelled = calls.0.lock().cancelled.remove(&Key::Encoded(call));
        // A server answers a call that it skips with `Timeout`.
        if let Some(Cancelled { parties, end }) = cancelled
            && matches!(end, End::Deadline(deadline) if Instant::now() < deadline)
            && error.is_some_and(|error| *error == CallError::Timeout || error.is_not_executed())
        {
            self.count_skipped(calls, parties);
        }
    }

    /// Waits until the calls that outlive their senders have been answered or have timed out.
    ///
    /// # Cancel safety
    /// Dropping the future has no effect.
    #[doc(hidden)]
    pub async fn queued_calls_answered(&self) {
        if let Some(calls) = self.extension::<QueuedCalls>() {
            while calls.count_outliving() > 0 {
                sleep(CHECK_INTERVAL).await;
            }
        }
    }

    /// Waits for the last answers to queued calls, for at most `limit`, and logs the calls that other
    /// nodes may skip because this one leaves.
    #[doc(hidden)]
    pub async fn finish_queued_calls(&self, limit: Duration) {
        let Some(calls) = self.extension::<QueuedCalls>() else {
            return;
        };
        let began = Instant::now();
        while began.elapsed() < limit
            && (calls.count_outliving() > 0
                || (began.elapsed() < CANCELLED_TIMEOUT && calls.count_cancelled_elsewhere() > 0))
        {
            sleep(CHECK_INTERVAL).await;
        }

        calls.report_skipped(self);
        let count = calls.count_outliving();
        if count > 0 {
            report!(
                warn,
                self,
                EventKind::CastsUnhandled,
                count,
                "node stops before its queued calls are answered: their servers skip those that \
                 they have not begun"
            );
        }
        let count = calls.count_cancelled_elsewhere();
        if count > 0 {
            crate::info!(
                node = %self.id(), count,
                "node stops, and has cancelled queued calls to other nodes: their servers skip those \
                 that they have not begun; use `outlive_sender` if they must run"
            );
        }
    }

    /// The caller can hold the lock of a mailbox, so a task writes the log line.
    fn count_skipped(&self, calls: Arc<QueuedCalls>, parties: Parties) {
        let mut table = calls.0.lock();
        let is_first = table.skipped.is_empty();
        *table.skipped.entry(parties).or_default() += 1;
        drop(table);

        if is_first {
            let node = self.clone();
            // A panic only loses log lines.
            drop(self.spawn_task(Box::pin(async move { calls.report_skipped(&node) })));
        }
    }
}

impl QueuedCalls {
    fn count_outliving(&self) -> usize {
        let outliving = &mut self.0.lock().outliving;
        outliving.retain(CallGuard::is_waiting);
        outliving.len()
    }

    fn count_cancelled_elsewhere(&self) -> usize {
        let mut table = self.0.lock();
        table.prune(Instant::now());
        let keys = table.cancelled.keys();
        keys.filter(|key| matches!(key, Key::Encoded(_))).count()
    }

    fn report_skipped(&self, node: &LocalNode) {
        let skipped = std::mem::take(&mut self.0.lock().skipped);
        for (Parties { sender, to }, count) in skipped {
            let Sender { pid, server } = sender;
            report!(
                warn,
                node,
                EventKind::CastsUnhandled,
                pid?,
                server?,
                to,
                count,
                "queued calls skipped, because their sender has stopped; its later casts are still \
                 handled; add `outlive_sender` after `enqueue` if the calls must run"
            );
        }
    }
}
