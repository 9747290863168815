//! `LockQueues`: the requests of a channel that wait for a lock of another client.
//!
//! They wait here, and not in the server, where they would block the connection. Requests with the
//! same statement need the same tables, so only the first of them is repeated.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use noex_core::runtime::{sleep, timeout_at};
use noex_durable::backend::BackendError;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::connection::within;

/// How long a request waits in all.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// The limits of the pause between two attempts.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(400);

/// How many requests with one statement are sent at a time. If they meet a new lock, each of them
/// blocks the connection once.
const SENT_MAX: usize = 16;

/// A queue for each text of a statement.
#[derive(Debug, Default)]
pub(super) struct LockQueues(Mutex<BTreeMap<Box<str>, Arc<Queue>>>);

#[derive(Debug)]
struct Queue {
    sent: Semaphore,
    /// The request that is being repeated has the permit.
    front: Semaphore,
    /// Whether the last attempt has met a lock. Otherwise new requests pass the queue.
    is_locked: AtomicBool,
}

impl LockQueues {
    /// Repeats `attempt` while it fails with [`BackendError::Locked`], for [`WAIT_MAX`] at most.
    pub(super) async fn run<T, F>(
        &self,
        statement: &str,
        attempt: impl Fn() -> F,
    ) -> Result<T, BackendError>
    where
        F: Future<Output = Result<T, BackendError>>,
    {
        let queue = self.queue(statement);
        let began = Instant::now();
        let deadline = began + WAIT_MAX;
        let has_lock = || queue.is_locked.load(Relaxed);
        let noted = || async {
            let outcome = attempt().await;
            let is_locked = matches!(outcome, Err(BackendError::Locked));
            queue.is_locked.store(is_locked, Relaxed);
            outcome
        };

        if !has_lock() {
            let _sent = within(WAIT_MAX, async { Ok(queue.sent.acquire().await) }).await?;
            // Another request may have met the lock during the wait.
            if !has_lock() {
                match noted().await {
                    Err(BackendError::Locked) => {}
                    outcome => return outcome,
                }
            }
        }

        let _front = timeout_at(deadline, queue.front.acquire())
            .await
            .map_err(|_elapsed| BackendError::Locked)?;
        while Instant::now() < deadline {
            match noted().await {
                Err(BackendError::Locked) => {}
                outcome => return outcome,
            }
            sleep((began.elapsed() / 2).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        }
        Err(BackendError::Locked)
    }

    fn queue(&self, statement: &str) -> Arc<Queue> {
        let mut queues = self.0.lock();
        if let Some(queue) = queues.get(statement) {
            return Arc::clone(queue);
        }
        let queue = Arc::new(Queue {
            sent: Semaphore::new(SENT_MAX),
            front: Semaphore::new(1),
            is_locked: AtomicBool::new(false),
        });
        queues.insert(statement.into(), Arc::clone(&queue));
        queue
    }
}
