//! `Limit`: how many calls the web server makes at once.
//!
//! noex refuses the calls that one entity can't answer in time. But if the processor or a pool is
//! too small, all entities are slow, and all calls time out. So the others wait here instead.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use noex::CallError;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout};

/// The calls that run at once. Those of all nodes can end up on the slowest one, which must answer
/// them well within their time-out.
const RUNNING_MAX: usize = 32;
/// How many of those one key can take. Its further calls wait in its mailbox, and don't count.
const KEY_RUNNING_MAX: usize = 8;
/// The open calls of a slow key, each of which keeps a socket open. A fast key takes any burst.
const KEY_OPEN_MAX: usize = 500;
/// A key is slow if its latest call has taken longer than this.
const SLOW: Duration = Duration::from_secs(1);
/// The time-out of a plain call, so that a burst which fits into it is not refused.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// If that was not enough, calls wait only briefly for some time. Otherwise retries would keep the
/// queue long after the overload has ended.
const BRIEF_WAIT: Duration = Duration::from_millis(500);
const BRIEF_WAITS_FOR: Duration = Duration::from_secs(30);
/// Keys are counted by their hash, so that any number of them takes the same memory.
const HASHES: usize = 4_096;

pub(crate) struct Limit {
    running: Semaphore,
    finished: AtomicU64,
    brief_waits_until: Mutex<Instant>,
    keys: Vec<KeyLimit>,
}

struct KeyLimit {
    running: Semaphore,
    open: Semaphore,
    is_slow: AtomicBool,
}

impl Limit {
    pub(crate) fn new() -> Self {
        let keys = (0..HASHES).map(|_| KeyLimit {
            running: Semaphore::new(KEY_RUNNING_MAX),
            open: Semaphore::new(KEY_OPEN_MAX),
            is_slow: AtomicBool::new(false),
        });
        Self {
            running: Semaphore::new(RUNNING_MAX),
            finished: AtomicU64::new(0),
            brief_waits_until: Mutex::new(Instant::now()),
            keys: keys.collect(),
        }
    }

    /// Makes a call to `key` when there is room. After `Full`, the call has not run.
    pub(crate) async fn run<T>(
        &self,
        key: impl Hash,
        call: impl IntoFuture<Output = Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let mut hasher = DefaultHasher::new();
        key.hash(&mut hasher);
        let key = &self.keys[hasher.finish() as usize % HASHES];

        let open = key.open.try_acquire();
        if open.is_err() && key.is_slow.load(Ordering::Relaxed) {
            return Err(CallError::Full);
        }
        let running = self.wait_for_room().await?;
        let key_running = key.running.try_acquire();
        if key_running.is_err() {
            drop(running);
        }

        let began = Instant::now();
        let reply = call.await;
        self.finished.fetch_add(1, Ordering::Relaxed);
        // A quick refusal does not show that the key is fast again.
        let is_slow = began.elapsed() > SLOW;
        if is_slow || reply.is_ok() {
            key.is_slow.store(is_slow, Ordering::Relaxed);
        }
        reply
    }

    async fn wait_for_room(&self) -> Result<Option<SemaphorePermit<'_>>, CallError> {
        let until = || self.brief_waits_until.lock().expect("no holder panics");
        let is_brief = Instant::now() < *until();
        let wait = if is_brief { BRIEF_WAIT } else { WAIT_MAX };
        let finished = self.finished.load(Ordering::Relaxed);
        if let Ok(permit) = timeout(wait, self.running.acquire()).await {
            return Ok(permit.ok());
        }

        if !is_brief {
            // If no call has finished, the cause is a stall, such as that of the database. The call
            // then goes on without a permit, and can outlast the stall.
            if self.finished.load(Ordering::Relaxed) == finished {
                return Ok(None);
            }
            *until() = Instant::now() + BRIEF_WAITS_FOR;
        }
        Err(CallError::Full)
    }
}
