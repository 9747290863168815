//! `SkippedTime`: the time that may have passed although the monotonic clock has not counted it.
//!
//! That clock stops while a machine is suspended, so a lease would seem valid afterwards. The boot
//! clock of Linux counts such time. Under some hypervisors, and on other systems, only the wall
//! clock shows it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::LocalNode;
use super::lease::micros;

/// The totals since the start of a node. They never decrease.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
pub struct SkippedTime {
    /// For how long the machine was suspended, by its boot clock.
    pub suspended: Duration,
    /// How much further the wall clock jumped ahead. The clock may only have been adjusted, so a
    /// jump is a reason to renew a lease before using it, but not to terminate anything.
    pub jumped: Duration,
}

/// Compares the clocks of a node.
#[derive(Debug, Default)]
pub(super) struct ClockWatch {
    last: Mutex<Option<Reading>>,
    /// The [`tick`] of the last reading.
    read_at: AtomicU64,
    /// The totals, in microseconds.
    suspended: AtomicU64,
    jumped: AtomicU64,
}

/// The monotonic clock is read before and after the others, so that no delay looks like a jump.
#[derive(Debug, Clone, Copy)]
struct Reading {
    before: Instant,
    boot: Duration,
    wall: Duration,
    after: Instant,
}

impl SkippedTime {
    /// Returns the sum of both parts.
    #[must_use]
    pub fn total(self) -> Duration {
        self.suspended + self.jumped
    }
}

impl LocalNode {
    /// Returns the time that the [uptime](Self::uptime) may have missed.
    #[doc(hidden)]
    #[must_use]
    pub fn skipped_time(&self) -> SkippedTime {
        let watch = &self.inner().clock_watch;
        // This runs for each message to a unique process. Any skip also moves the wall clock, so
        // the clocks are compared only once in each of its ticks.
        if tick(self) != watch.read_at.load(Ordering::Acquire) {
            watch.compare(self);
        }
        SkippedTime {
            suspended: Duration::from_micros(watch.suspended.load(Ordering::Relaxed)),
            jumped: Duration::from_micros(watch.jumped.load(Ordering::Relaxed)),
        }
    }
}

impl ClockWatch {
    fn compare(&self, node: &LocalNode) {
        let mut last = self.last.lock();
        let tick = tick(node);
        let now = Reading::take(node);
        if let Some(last) = last.replace(now) {
            let counted = now.after - last.before;
            let suspended = now.boot.saturating_sub(last.boot + counted);
            let jumped = now.wall.saturating_sub(last.wall + counted + suspended);
            self.suspended
                .fetch_add(micros(suspended), Ordering::Relaxed);
            self.jumped.fetch_add(micros(jumped), Ordering::Relaxed);
        }
        self.read_at.store(tick, Ordering::Release);
    }
}

impl Reading {
    #[expect(clippy::disallowed_methods, reason = "a paused clock is no suspension")]
    fn take(node: &LocalNode) -> Self {
        let (monotonic, boot): (fn() -> _, fn() -> _) = if node.test_control().is_simulated() {
            (|| tokio::time::Instant::now().into_std(), || None)
        } else {
            (Instant::now, boot_clock)
        };
        Self {
            before: monotonic(),
            boot: boot().unwrap_or_default(),
            wall: node.wall_clock(),
            after: monotonic(),
        }
    }
}

/// Returns a number that changes with the wall clock, every few milliseconds.
#[inline]
fn tick(node: &LocalNode) -> u64 {
    if !node.test_control().is_simulated()
        && let Some(time) = coarse_wall_clock()
    {
        return time;
    }
    node.wall_clock().as_millis() as u64
}

/// Reads a wall clock that is several times cheaper to read than the exact one.
#[cfg(target_os = "linux")]
#[inline]
fn coarse_wall_clock() -> Option<u64> {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::RealtimeCoarse);
    Some(((time.tv_sec as u64) << 32) | time.tv_nsec as u64)
}

#[cfg(not(target_os = "linux"))]
const fn coarse_wall_clock() -> Option<u64> {
    None
}

#[cfg(target_os = "linux")]
fn boot_clock() -> Option<Duration> {
    use rustix::time::{DynamicClockId, clock_gettime_dynamic};

    let time = clock_gettime_dynamic(DynamicClockId::Boottime).ok()?;
    time.try_into().ok()
}

#[cfg(not(target_os = "linux"))]
const fn boot_clock() -> Option<Duration> {
    None
}
