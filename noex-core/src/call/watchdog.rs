//! The watchdog: a thread that ends the calls of nodes whose runtime does not run their sweep.
//!
//! A caller can outlive the runtime of its server, and a runtime with a single thread only runs
//! during a `block_on`. A program gets this thread with the first node on such a runtime.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::{Handle, RuntimeFlavor};

use super::Deadlines;
use crate::node::{LocalNode, WeakNode};
use crate::process::catch;
use crate::task::is_clock_paused;
use crate::{EventKind, report};

/// The least time between two checks.
const PAUSE: Duration = Duration::from_millis(20);

static WATCHED: Mutex<Vec<Weak<Watched>>> = Mutex::new(Vec::new());

/// Empty while the system refuses to start the thread. Calls then only have their sweep.
static THREAD: OnceLock<JoinHandle<()>> = OnceLock::new();

/// A part of the task of a sweep, so that a runtime drops it when it shuts down.
pub(crate) struct SweepGuard(Arc<Watched>);

/// An extension of a node. The watchdog does not keep the node alive, so it never drops a store.
struct Watched {
    node: WeakNode,
    deadlines: Arc<Deadlines>,
    runtime: Handle,
    is_dropped: AtomicBool,
    has_warned: AtomicBool,
}

impl SweepGuard {
    /// Returns `None` for a simulated node, which its test can freeze on purpose.
    pub(crate) fn new(node: &LocalNode, deadlines: &Arc<Deadlines>) -> Option<Self> {
        // Miri fails a program whose threads outlive it.
        if node.is_simulated() || cfg!(miri) {
            return None;
        }
        let watched = Arc::new(Watched {
            node: node.downgrade(),
            deadlines: Arc::clone(deadlines),
            runtime: node.runtime().clone(),
            is_dropped: AtomicBool::new(false),
            has_warned: AtomicBool::new(false),
        });
        node.extend(Arc::clone(&watched));
        if watched.runtime.runtime_flavor() == RuntimeFlavor::CurrentThread {
            watch(&watched);
        }
        Some(Self(watched))
    }
}

impl Drop for SweepGuard {
    fn drop(&mut self) {
        if self.0.deadlines.abandon() {
            self.0.is_dropped.store(true, Ordering::SeqCst);
            watch(&self.0);
        }
    }
}

/// Lets the watchdog check all nodes soon, if it runs.
pub(super) fn alert() {
    if let Some(watchdog) = THREAD.get() {
        watchdog.thread().unpark();
    }
}

fn watch(watched: &Arc<Watched>) {
    let mut all = WATCHED.lock();
    all.push(Arc::downgrade(watched));
    // The thread catches each panic. If it can't be started, the next node tries again.
    let builder = thread::Builder::new().name("noex-watchdog".into());
    if THREAD.get().is_none()
        && let Ok(started) = builder.spawn(run)
    {
        THREAD.get_or_init(|| started);
    }
    drop(all);
    alert();
}

#[expect(clippy::disallowed_methods, reason = "this thread has no runtime")]
fn run() {
    loop {
        thread::sleep(PAUSE);
        WATCHED.lock().retain(|watched| watched.strong_count() > 0);
        // A check runs wakers and subscribers, so the lock must be free.
        let all = WATCHED.lock().clone();
        let mut next = Duration::from_hours(24);
        for watched in all.iter().filter_map(Weak::upgrade) {
            // A waker or a subscriber that panics must not end the checks of all nodes.
            next = next.min(catch(|| watched.check()).unwrap_or(PAUSE));
        }
        thread::park_timeout(next);
    }
}

impl Watched {
    /// Returns the time until the next check.
    fn check(&self) -> Duration {
        // Deadlines follow the clock of the node, which a test may have paused.
        let _clock = self.runtime.enter();
        let is_dropped = self.is_dropped.load(Ordering::SeqCst);
        if !is_dropped && is_clock_paused() {
            // A pass would start or end time-outs at a moment that the test can't repeat.
            return Duration::MAX;
        }
        let (has_expired, next) = self.deadlines.sweep_if_late(is_dropped);
        if has_expired
            && !self.has_warned.swap(true, Ordering::Relaxed)
            && let Some(node) = self.node.upgrade()
            && !node.is_draining()
        {
            report!(
                warn, node, EventKind::RuntimeStopped, node = %node.id(),
                "calls time out, because the tokio runtime of their node is dropped, idle or \
                 blocked: start the node on a runtime that runs for as long as the node is used"
            );
        }
        next
    }
}
