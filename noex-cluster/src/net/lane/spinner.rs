//! `Spinner`: keeps a thread awake while the answer of a nearby peer is about to arrive.
//!
//! A thread that waits for a socket goes to sleep, and waking it can take longer than a whole round
//! trip on one host. So after the writer has answered the peer, it watches the socket for a moment.
//! It does not yield in that time, because tokio wakes a second worker for each yield.
//!
//! The writer only spins while another worker is idle, and backs off unless two of three answers
//! come in time. A spin delays other sockets of the runtime as a handler of that length does.

use std::time::Duration;

use tokio::runtime::RuntimeMetrics;

use crate::net::clock::now;

/// How long a spin lasts, about as long as it takes to sleep and wake up. Each signal of the write
/// adds a microsecond, in which the peer handles it, up to the same time again.
const SPIN_TIME: Duration = Duration::from_micros(50);

/// How many successful spins make up for one in vain. Unrelated signals also arrive during a spin,
/// and must not keep the writer spinning for a distant peer.
const MISS_WEIGHT: u32 = 2;

/// Limits the back-off: the writer spins after at least one of 2^9 writes.
const DOUBLINGS_MAX: u32 = 9;

/// Decides whether the writer spins. If the answers come too late, it spins more and more rarely,
/// so that a distant or quiet peer costs next to no processor time.
#[derive(Debug, Default)]
pub(super) struct Spinner {
    /// How many successful spins it takes to make up for the misses.
    debt: u32,
    /// How many writes pass without a spin before the next attempt.
    skips: u32,
}

impl Spinner {
    /// Blocks for a moment after a write of `signals`, until `has_arrived` returns `true`. Returns
    /// at once if no other worker is idle, because ready tasks would then have to wait.
    pub(super) fn spin(
        &mut self,
        signals: u64,
        is_idle: impl FnOnce() -> bool,
        has_arrived: impl Fn() -> bool,
    ) {
        if self.skips > 0 {
            self.skips -= 1;
            return;
        }
        // An answer that is already there says nothing about spinning. It is typical of a peer that
        // shares this core, and so can only run while this thread does not.
        if !is_idle() || has_arrived() {
            return;
        }

        let end = now() + SPIN_TIME + SPIN_TIME.min(Duration::from_micros(signals));
        while !has_arrived() {
            if now() >= end {
                // The first miss causes no back-off, because the peer may only have been delayed.
                self.skips = (1 << (self.debt / MISS_WEIGHT)) - 1;
                self.debt = (self.debt + MISS_WEIGHT).min(DOUBLINGS_MAX * MISS_WEIGHT);
                return;
            }
        }
        self.debt = self.debt.saturating_sub(1);
    }
}

/// Returns `true` if a worker of a runtime sleeps. The calling worker does not, so this is `false`
/// for a runtime with one thread.
pub(super) fn has_idle_worker(runtime: &RuntimeMetrics) -> bool {
    let workers = runtime.num_workers();
    workers > 1 && (0..workers).any(|worker| runtime.worker_park_unpark_count(worker) % 2 == 1)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::sync::Barrier;

    use tokio::runtime::Handle;

    use super::*;

    const AT_ONCE: u64 = 0;
    const SOON: u64 = 1;
    const NEVER: u64 = u64::MAX;

    /// Returns whether the writer spins for an answer that it `misses` this many times.
    fn spins(spinner: &mut Spinner, is_idle: bool, misses: u64) -> bool {
        let looks = Cell::new(0);
        let look = || looks.replace(looks.get() + 1) >= misses;
        spinner.spin(1, || is_idle, look);
        looks.get() > 1
    }

    #[test]
    fn the_writer_rarely_spins_for_a_slow_peer_until_the_peer_is_fast_again() {
        let mut spinner = Spinner::default();
        let mut count = |writes: u32, misses| {
            let spun = (0..writes).filter(|_| spins(&mut spinner, true, misses));
            u32::try_from(spun.count()).unwrap()
        };
        assert_eq!(count(3 << DOUBLINGS_MAX, NEVER), DOUBLINGS_MAX + 3);
        count(1 << DOUBLINGS_MAX, AT_ONCE);
        assert_eq!(count(100, NEVER), 1);
        count(1 << DOUBLINGS_MAX, SOON);
        assert_eq!(count(100, SOON), 100);
    }

    #[test]
    fn the_writer_rarely_spins_if_only_half_of_the_answers_come_in_time() {
        let mut spinner = Spinner::default();
        let mut count = 0;
        for _ in 0..100_000 {
            let misses = if count % 2 == 0 { NEVER } else { SOON };
            count += u32::from(spins(&mut spinner, true, misses));
        }
        assert!(count < 1_000, "{count}");
    }

    #[test]
    fn the_writer_does_not_spin_without_an_idle_worker() {
        assert!(!spins(&mut Spinner::default(), false, SOON));
    }

    #[tokio::test]
    async fn a_runtime_with_one_thread_has_no_idle_worker() {
        assert!(!has_idle_worker(&Handle::current().metrics()));
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_worker_is_idle_until_all_of_them_run_tasks() {
        static BOTH: Barrier = Barrier::new(2);
        let runtime = Handle::current();
        while !has_idle_worker(&runtime.metrics()) {
            std::thread::yield_now();
        }
        let look = || async {
            BOTH.wait();
            let is_idle = has_idle_worker(&Handle::current().metrics());
            BOTH.wait();
            is_idle
        };
        for task in [look(), look()].map(|task| noex_core::task::spawn_on(&runtime, task)) {
            assert!(!task.await.unwrap());
        }
    }
}
