//! `pacer RATE COUNT` writes COUNT bytes to stdout at random times, on average RATE in a second.
//!
//! A client makes one call for each byte. The timers of tokio and Erlang have steps of 1 ms, so
//! with them, the calls of a millisecond would share their packets and wake-ups.

use std::hash::{DefaultHasher, Hasher};
use std::io::{self, Write};
use std::time::{Duration, Instant};

fn main() -> io::Result<()> {
    let number = |index| -> u32 {
        let argument = std::env::args()
            .nth(index)
            .expect("there are two arguments");
        argument.parse().expect("the arguments are numbers")
    };
    let interval = Duration::from_secs(1) / number(1);
    let count = number(2);
    // By default, a timer may be 50 µs late.
    std::fs::write("/proc/self/timerslack_ns", "1")?;
    let mut stdout = io::stdout().lock();
    let mut due = Instant::now();
    for index in 0..count {
        due += interval.mul_f64(gap(index));
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
        stdout.write_all(b".")?;
        stdout.flush()?;
    }
    Ok(())
}

/// Returns the gap between two independent requests, as a multiple of the mean. All runs have the
/// same gaps.
fn gap(index: u32) -> f64 {
    let mut hasher = DefaultHasher::new();
    hasher.write_u32(index);
    let uniform = f64::from(hasher.finish() as u32) / 2_f64.powi(32);
    -(1.0 - uniform).ln()
}
