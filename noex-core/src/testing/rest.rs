//! `Rest`: lets the periodic loops of a simulated cluster wait while nothing happens.
//!
//! A cluster is *at rest* if nothing has [interrupted](Rest::interrupt) it for a minute. Then the
//! loops that only look for work, or renew a lease, don't run, and that time does not count for any
//! lease. Everything else goes on, such as calls, timers and time-outs. So whatever can give one of
//! these loops work must interrupt the rest. After [a brief interruption](Rest::interrupt_briefly),
//! the rest begins again within seconds.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

/// How long the loops run after an interruption. It is longer than any delay with which one of them
/// acts on an event: the longest is 45 s, for the report of a backlog.
const AWAKE_TIME: Duration = Duration::from_mins(1);

/// The same if no report depends on it: between the retries of a job, and in
/// `noex::testing::explore`, which checks none. It is longer than the interval at which a test cluster
/// looks for rows that are due.
const BRIEF_AWAKE_TIME: Duration = Duration::from_secs(7);

/// Whether the nodes of one simulated cluster are at rest. Clones are the same value.
#[derive(Debug, Clone)]
pub struct Rest(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    interrupted: Notify,
}

#[derive(Debug)]
struct State {
    /// When the current or the next rest begins.
    begins: Instant,
    /// The total length of the rests that have ended.
    earlier: Duration,
}

impl Default for Rest {
    fn default() -> Self {
        let state = State {
            begins: Instant::now() + awake_time(),
            earlier: Duration::ZERO,
        };
        Self(Arc::new(Shared {
            state: Mutex::new(state),
            interrupted: Notify::new(),
        }))
    }
}

impl Rest {
    /// Ends the current rest, and puts off the next one.
    pub fn interrupt(&self) {
        self.interrupt_for(awake_time());
    }

    /// Ends the current rest for a few seconds. Another interruption must follow, such as that for a
    /// row which becomes due, so that the loops with long delays still get their time.
    pub fn interrupt_briefly(&self) {
        self.interrupt_for(BRIEF_AWAKE_TIME);
    }

    /// Ends the current rest. The next one begins after `time` at the earliest.
    pub fn interrupt_for(&self, time: Duration) {
        let now = Instant::now();
        let mut state = self.0.state.lock();
        let rested = now.saturating_duration_since(state.begins);
        state.earlier += rested;
        state.begins = state.begins.max(now + time);
        drop(state);
        self.0.interrupted.notify_waiters();
    }

    /// Waits while the cluster is at rest.
    pub async fn until_awake(&self) {
        let interrupted = self.0.interrupted.notified();
        let begins = self.0.state.lock().begins;
        if Instant::now() > begins {
            interrupted.await;
        }
    }

    /// Returns the total time that the cluster has been at rest.
    #[must_use]
    pub fn total(&self) -> Duration {
        let state = self.0.state.lock();
        state.earlier + Instant::now().saturating_duration_since(state.begins)
    }
}

fn awake_time() -> Duration {
    if crate::explorer::is_installed() {
        BRIEF_AWAKE_TIME
    } else {
        AWAKE_TIME
    }
}
