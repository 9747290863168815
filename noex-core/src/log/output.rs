//! `Output`: how the program's log is doing. The writer records it, and observers read it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The state of standard error, which all nodes of a program share.
pub static OUTPUT: Output = Output {
    writers: Mutex::new(Writers {
        count: 0,
        since: None,
    }),
    dropped: AtomicU64::new(0),
};

/// The threads that wait for the log, and the lines that it has lost.
#[derive(Debug)]
pub struct Output {
    writers: Mutex<Writers>,
    dropped: AtomicU64,
}

#[derive(Debug)]
struct Writers {
    count: usize,
    /// Since when no writer has finished its line. `None` if there are no writers.
    since: Option<Instant>,
}

impl Output {
    /// Runs `write`, which blocks the current thread until a line is written.
    #[expect(clippy::disallowed_methods, reason = "a thread blocks in real time")]
    pub fn track<T>(&self, write: impl FnOnce() -> T) -> T {
        let mut writers = self.writers.lock();
        writers.count += 1;
        writers.since.get_or_insert_with(Instant::now);
        drop(writers);

        let outcome = write();

        let mut writers = self.writers.lock();
        writers.count -= 1;
        writers.since = match writers.count {
            0 => None,
            _ => Some(Instant::now()),
        };
        outcome
    }

    /// Returns how long threads have been waiting without any line being written.
    pub fn blocked_for(&self) -> Duration {
        let since = self.writers.lock().since;
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Counts a line that was not written.
    pub fn count_dropped(&self) {
        self.dropped.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns how many lines were not written.
    pub fn dropped(&self) -> u64 {
        self.dropped.load(Ordering::Relaxed)
    }
}
