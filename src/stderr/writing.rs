//! Writes that wait for a stalled reader only until the program begins to exit.

use std::io::{self, ErrorKind, Write, stderr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::system;

/// A reader has stalled if it makes no room for this long.
const STALL_TIME: Duration = Duration::from_secs(1);

/// How often a waiting thread checks whether the program exits.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

static IS_EXITING: AtomicBool = AtomicBool::new(false);

/// Shared by all lines, so that a stall delays the exit only once.
static IS_STALLED: AtomicBool = AtomicBool::new(false);

/// Whether only the beginning of the last line was written.
static IS_WITHIN_LINE: AtomicBool = AtomicBool::new(false);

/// From now on, no line waits for a stalled reader. That includes the lines that already wait.
pub(crate) fn begin_exit() {
    IS_EXITING.store(true, Ordering::Relaxed);
}

/// Writes a line, which includes its line break.
pub(crate) fn write_line(line: &[u8]) -> io::Result<()> {
    // If there is no room, an `eprintln!` may be blocked while it holds the lock.
    wait_for_room()?;
    let mut stderr = stderr().lock();
    if IS_WITHIN_LINE.load(Ordering::Relaxed) {
        wait_for_room()?;
        stderr.write_all(b"\n")?;
        IS_WITHIN_LINE.store(false, Ordering::Relaxed);
    }

    for chunk in line.chunks(system::write_size_max()) {
        wait_for_room()?;
        stderr.write_all(chunk)?;
        IS_WITHIN_LINE.store(!chunk.ends_with(b"\n"), Ordering::Relaxed);
    }
    Ok(())
}

/// Returns `true` if the program exits, and the reader makes no room within [`STALL_TIME`].
pub(crate) fn is_stalled() -> bool {
    is_exiting() && wait_for_room().is_err()
}

/// Runs `print`, which uses standard error directly, in a program that exits.
pub(crate) fn muted_if_stalled<T>(print: impl FnOnce() -> T) -> T {
    match wait_for_room() {
        Ok(()) => print(),
        Err(_stalled) => system::muted(print),
    }
}

#[expect(clippy::disallowed_methods, reason = "a thread blocks in real time")]
fn wait_for_room() -> io::Result<()> {
    let began = Instant::now();
    let mut timeout = Duration::ZERO;
    while !system::has_room(timeout) {
        if began.elapsed() >= STALL_TIME {
            IS_STALLED.store(true, Ordering::Relaxed);
        }
        if IS_STALLED.load(Ordering::Relaxed) && is_exiting() {
            return Err(ErrorKind::TimedOut.into());
        }
        timeout = CHECK_INTERVAL;
    }
    IS_STALLED.store(false, Ordering::Relaxed);
    Ok(())
}

fn is_exiting() -> bool {
    // A panic is logged before it ends the program.
    let is_fatal = || cfg!(panic = "abort") || thread::current().name() == Some("main");
    IS_EXITING.load(Ordering::Relaxed) || thread::panicking() && is_fatal()
}
