//! `Output`: how the program's log is doing. The writer records it, and observers read it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The state of the log, which all nodes of a program share.
pub static OUTPUT: Output = Output {
    writes: Mutex::new(Vec::new()),
    dropped: AtomicU64::new(0),
};

/// The threads that wait for the log, and the lines that it has lost.
#[derive(Debug)]
pub struct Output {
    /// When each unfinished write began.
    writes: Mutex<Vec<Instant>>,
    dropped: AtomicU64,
}

/// Ends a write when it is dropped, because a subscriber can panic.
struct WriteGuard<'a> {
    output: &'a Output,
    began: Instant,
}

impl Output {
    /// Runs `write`, which blocks the current thread until a line is written.
    #[expect(clippy::disallowed_methods, reason = "a thread blocks in real time")]
    pub fn track<T>(&self, write: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        self.writes.lock().push(began);
        let _guard = WriteGuard {
            output: self,
            began,
        };
        write()
    }

    /// Returns how long the oldest unfinished write has taken so far.
    pub fn blocked_for(&self) -> Duration {
        let writes = self.writes.lock();
        writes.iter().min().map_or(Duration::ZERO, Instant::elapsed)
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

impl Drop for WriteGuard<'_> {
    fn drop(&mut self) {
        let mut writes = self.output.writes.lock();
        if let Some(index) = writes.iter().position(|began| *began == self.began) {
            writes.swap_remove(index);
        }
    }
}
