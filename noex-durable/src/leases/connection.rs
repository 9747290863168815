//! `Connection`: retries the requests to a backend, and logs its outages.

use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use noex_core::process::catch_future;
use noex_core::runtime::sleep;
use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{EventKind, LocalNode, report, task};
use parking_lot::Mutex;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::open_requests::OpenRequests;
use super::renewed_leases::RenewedLeases;
use super::stored_time::stored_time;
use crate::backend::{Answer, Answered, Backend, BackendError, Pace};

const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The minimum time between two log lines about the same cause of an outage, or about a slow store.
const REPORT_INTERVAL: Duration = Duration::from_secs(30);

/// How many causes are logged in that time. An error may have another text each time.
const CAUSES_MAX: usize = 16;

/// Statistics about a node's writes to its store.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoreStats {
    /// The number of transactions.
    pub commits: u64,
    /// The number of rows written by the node's transactions.
    pub rows: u64,
    /// The total duration of the transactions, including retries. Transactions can overlap in time.
    pub commit_time: Duration,
    /// Whether the node holds a lease and is not currently retrying any request.
    pub is_available: bool,
}

/// A backend, with the statistics and the outage state that are kept from one lease to the next.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) backend: Arc<dyn Backend>,
    /// Whether the tables of auxiliary rows were found.
    pub(crate) has_tables: AtomicBool,
    /// Whether this node has queued a write of any state.
    pub(super) has_written_states: AtomicBool,
    /// The latest time that any lease of this node has read, in seconds since 1970.
    pub(super) latest_time: AtomicU64,
    pub(crate) renewed: Mutex<RenewedLeases>,
    /// The claims of the items with these prefixes are deleted once they are free.
    pub(super) expiring_prefixes: Mutex<SortedSet<String>>,
    stats: Mutex<StoreStats>,
    /// When each cause of the current outage was last logged.
    reported: Mutex<SortedMap<String, Instant>>,
    /// When it was last logged that the store is slow.
    reported_slow: Mutex<Option<Instant>>,
    /// The kinds that were warned of the store's encoding.
    warned_kinds: Mutex<SortedSet<&'static str>>,
    /// Counts the requests that are being retried: each of them has a clone of this `Arc`.
    retrying: Arc<()>,
    requests: OpenRequests,
}

struct AbortOnDrop(AbortHandle);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Connection {
    pub(crate) fn new(backend: Arc<dyn Backend>) -> Self {
        Self {
            backend,
            has_tables: AtomicBool::new(false),
            has_written_states: AtomicBool::new(false),
            latest_time: AtomicU64::new(0),
            renewed: Mutex::default(),
            expiring_prefixes: Mutex::default(),
            stats: Mutex::default(),
            reported: Mutex::default(),
            reported_slow: Mutex::default(),
            warned_kinds: Mutex::default(),
            retrying: Arc::default(),
            requests: OpenRequests::default(),
        }
    }

    /// Runs `work` on the backend's runtime for leases, or in the current task if there is none.
    /// Dropping the future stops the work.
    pub(crate) async fn on_lease_runtime<T: Send + 'static>(
        &self,
        node: &LocalNode,
        work: impl Future<Output = T> + Send + 'static,
    ) -> T {
        let Some(runtime) = self.backend.lease_runtime() else {
            return work.await;
        };
        // A panic continues in the caller.
        let running = task::spawn_on(runtime, task::within(node, catch_future(work)));
        let _abort = AbortOnDrop(running.abort_handle());
        match running.await.expect("the backend keeps its runtime") {
            Ok(done) => done,
            Err(panic) => resume_unwind(Box::new(panic)),
        }
    }

    /// Repeats a request until its outcome is known.
    pub(crate) async fn retry<T, F>(
        &self,
        node: &LocalNode,
        mut request: impl FnMut() -> F,
    ) -> Result<T, BackendError>
    where
        F: Future<Output = Result<T, BackendError>>,
    {
        let _open = self.requests.open();
        let mut retrying = None;
        let outcome = loop {
            match request().await {
                Err(BackendError::Unavailable(error)) => {
                    retrying = Some(Arc::clone(&self.retrying));
                    self.report_outage(node, &error);
                }
                // The store is available, and the lease logs the client that has the lock.
                Err(BackendError::Locked) => {}
                outcome => break outcome,
            }
            sleep(RETRY_DELAY).await;
        };
        drop(retrying);

        if self.is_available() && !std::mem::take(&mut *self.reported.lock()).is_empty() {
            noex_core::info!("store available again");
        }
        outcome
    }

    /// Waits for a request that is not retried. Its failure is no outage.
    pub(super) async fn once<T>(&self, request: impl Future<Output = T>) -> T {
        let _open = self.requests.open();
        request.await
    }

    /// Sends a request once, and tells `pace` how long it has taken. `answered` describes a success.
    pub(crate) async fn paced<T>(
        &self,
        node: &LocalNode,
        pace: &Mutex<Pace>,
        request: Answer<'_, T>,
        answered: impl FnOnce(&T, Duration) -> Answered,
    ) -> Result<T, BackendError> {
        let sent = Instant::now();
        let outcome = request.await;
        let time = sent.elapsed();
        match &outcome {
            Ok(answer) => {
                let answered = answered(answer, time);
                let is_slow = pace.lock().handle_answer(answered);
                if is_slow {
                    self.report_slow(node, answered);
                }
            }
            Err(BackendError::Unavailable(_)) => pace.lock().handle_failure(time),
            Err(BackendError::LeaseLost | BackendError::BadData(_) | BackendError::Locked) => {}
        }
        outcome
    }

    /// Returns the time since 1970 that stored times are computed from, and compared with. It
    /// follows the clock of the store if there is one, so that all its nodes agree.
    pub(crate) fn now(&self, node: &LocalNode) -> Duration {
        stored_time(node.wall_clock(), self.backend.clock())
    }

    /// Warns once for a `kind` with a view, if the store can't hold all characters.
    pub(crate) fn warn_of_encoding(&self, node: &LocalNode, kind: &'static str) {
        if let Some(encoding) = self.backend.narrow_encoding()
            && self.warned_kinds.lock().insert(kind)
        {
            report!(
                warn,
                node,
                EventKind::UnsafeSetting,
                kind,
                encoding,
                "the database is not UTF-8: a change is refused if its view has a character that \
                 the encoding lacks; copy the store to a database with the encoding UTF8"
            );
        }
    }

    pub(crate) fn count_commit(&self, rows: usize, time: Duration) {
        let mut stats = self.stats.lock();
        stats.commits += 1;
        stats.rows += rows as u64;
        stats.commit_time += time;
    }

    pub(crate) fn stats(&self) -> StoreStats {
        StoreStats {
            is_available: self.is_available(),
            ..*self.stats.lock()
        }
    }

    /// Returns the age of the oldest request that has no outcome yet.
    pub(crate) fn longest_wait(&self) -> Duration {
        self.requests.longest_wait()
    }

    fn is_available(&self) -> bool {
        Arc::strong_count(&self.retrying) == 1
    }

    fn report_slow(&self, node: &LocalNode, answered: Answered) {
        let mut reported = self.reported_slow.lock();
        if reported.is_none_or(|at| at.elapsed() >= REPORT_INTERVAL) {
            *reported = Some(Instant::now());
            let rows = answered.work;
            let took = answered.time;
            report!(
                warn,
                node,
                EventKind::StoreSlow,
                rows,
                ?took,
                "store slow: sending it less work at a time; calls to durable servers wait longer, \
                 and some may fail; check the load of the database; if PostgreSQL has spare \
                 capacity, raise NOEX_STORE_CONNECTIONS"
            );
        }
    }

    fn report_outage(&self, node: &LocalNode, error: &str) {
        let mut reported = self.reported.lock();
        reported.retain(|_, at| at.elapsed() < REPORT_INTERVAL);
        if reported.len() < CAUSES_MAX && !reported.contains_key(error) {
            reported.insert(error.into(), Instant::now());
            report!(
                error,
                node,
                EventKind::StoreUnavailable,
                error,
                "store unavailable: retrying; durable servers answer when it is back; with \
                 PostgreSQL, distributed children are paused by default until the lease is \
                 renewed, even those that never use the store"
            );
        }
    }
}
