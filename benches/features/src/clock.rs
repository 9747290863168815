//! Repeats the work of a row, and takes its CPU time.

use std::fs;
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

use crate::{arg, peer};

/// The result is the median of this many batches.
const BATCHES: usize = 3;

/// After this much real time, the cheaper of two batches has to do.
const PATIENCE: Duration = Duration::from_millis(400);

/// Yields the numbers of the rounds, and prints the nanoseconds of CPU time for each unit of work
/// when it ends. One round does `units` of them.
///
/// The first round warms up. Then the batches of rounds double until they are long enough.
pub fn rounds(units: u64) -> Rounds {
    Rounds::new(units, Duration::from_millis(10), cpu_time)
}

/// Like [`rounds`], for work that is done by programs that each round starts and waits for.
pub fn rounds_of_programs(units: u64) -> Rounds {
    Rounds::new(
        units,
        Duration::from_millis(100),
        cpu_time_of_ended_programs,
    )
}

pub struct Rounds {
    units: u64,
    clock: fn() -> Duration,
    batch_time_min: Duration,
    patience: Duration,
    began: Instant,
    next: u64,
    batch_size: u64,
    batch_end: u64,
    batch_began: Duration,
    costs: Vec<f64>,
}

impl Rounds {
    fn new(units: u64, batch_time_min: Duration, clock: fn() -> Duration) -> Self {
        let asked = arg("--seconds").map(|text| text.parse().expect("--seconds takes a number"));
        let asked = asked.map(Duration::from_secs);
        Self {
            units,
            clock,
            batch_time_min: asked.map_or(batch_time_min, |time| time / BATCHES as u32),
            patience: asked.unwrap_or(PATIENCE),
            began: Instant::now(),
            next: 0,
            batch_size: 1,
            batch_end: 1,
            batch_began: clock(),
            costs: Vec::new(),
        }
    }

    /// Returns the result, or begins another batch.
    fn end_batch(&mut self) -> Option<f64> {
        let time = (self.clock)() - self.batch_began;
        let cost = time.as_nanos() as f64 / (self.batch_size * self.units) as f64;
        let is_late = self.began.elapsed() > self.patience;
        if self.next == 1 {
            // This round has warmed up.
        } else if time >= self.batch_time_min || is_late {
            self.costs.push(cost);
        } else {
            self.batch_size *= 2;
        }
        // One batch is never enough, because work that the setup has left behind can fall into it.
        if self.costs.len() == BATCHES || (is_late && self.costs.len() > 1) {
            self.costs.sort_by(f64::total_cmp);
            return Some(self.costs[(self.costs.len() - 1) / 2]);
        }
        self.batch_end += self.batch_size;
        self.batch_began = (self.clock)();
        None
    }
}

impl Iterator for Rounds {
    type Item = u64;

    fn next(&mut self) -> Option<u64> {
        if self.next == self.batch_end
            && let Some(cost) = self.end_batch()
        {
            println!("{cost:.1}");
            return None;
        }
        self.next += 1;
        Some(self.next - 1)
    }
}

/// Returns the time of all threads of this process and of its peer.
pub fn cpu_time() -> Duration {
    let own = Duration::try_from(clock_gettime(ClockId::ProcessCPUTime));
    own.expect("CPU time is positive") + peer::cpu_time()
}

/// Linux reports this time in hundredths of a second.
fn cpu_time_of_ended_programs() -> Duration {
    let status = fs::read_to_string("/proc/self/stat").expect("this is Linux");
    let (_, fields) = status.rsplit_once(") ").expect("the name has parentheses");
    let user_and_system = fields.split(' ').skip(13).take(2);
    let ticks = user_and_system.map(|ticks| ticks.parse::<u64>().expect("a time is a number"));
    Duration::from_millis(10 * ticks.sum::<u64>())
}
