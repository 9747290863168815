//! `Probes`: calls at random times, which never wait for each other.

use std::sync::{Arc, OnceLock, mpsc};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use tokio::runtime::Handle;

use super::PATIENCE;
use crate::overload::xorshift;

const MEAN_GAP: Duration = Duration::from_micros(500);

pub(super) struct Probes {
    end: Arc<OnceLock<Instant>>,
    /// Returns the number of probes that it has begun.
    thread: JoinHandle<usize>,
    times: mpsc::Receiver<Duration>,
}

impl Probes {
    /// Spawns a task on `runtime` for each probe. Its time counts from when it was planned, so a
    /// probe that begins late does not hide the delay.
    pub(super) fn start<F>(runtime: Handle, probe: impl Fn() -> F + Send + 'static) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        // By default, a sleep may end 50 µs late. The new thread inherits this setting.
        if let Err(error) = std::fs::write("/proc/self/timerslack_ns", "1") {
            eprintln!("the times include the slack of timers: {error}");
        }

        let (tx, times) = mpsc::channel();
        let end = Arc::new(OnceLock::new());
        let shared_end = Arc::clone(&end);
        let mut planned = Instant::now();
        let thread = thread::spawn(move || {
            let mut random = 0x9e37_79b9_7f4a_7c15;
            let mut count = 0;
            while shared_end.get().is_none_or(|end| planned < *end) {
                thread::sleep(planned.saturating_duration_since(Instant::now()));
                let call = probe();
                let tx = tx.clone();
                runtime.spawn(async move {
                    call.await;
                    tx.send(planned.elapsed()).expect("all times are read");
                });
                count += 1;
                random = xorshift(random);
                planned += MEAN_GAP.mul_f64(-(random as f64 / u64::MAX as f64).ln());
            }
            count
        });
        Self { end, thread, times }
    }

    /// Waits for all probes that were planned until now, and returns the nanoseconds of each.
    pub(super) fn finish(self) -> Vec<u64> {
        self.end.get_or_init(Instant::now);
        let count = self.thread.join().expect("the thread does not panic");
        let mut times = Vec::new();
        for _ in 0..count {
            let time = self.times.recv_timeout(PATIENCE);
            times.push(time.expect("every probe is answered").as_nanos() as u64);
        }
        times
    }
}
