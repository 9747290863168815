//! Writes that wait for a stalled reader only until the program begins to exit.

use std::io::{self, ErrorKind, StderrLock, Write, stderr};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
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

/// The number of successful writes. It shows that the reader makes room which other threads take.
static WRITES: AtomicUsize = AtomicUsize::new(0);

/// From now on, no line waits for a stalled reader. That includes the lines that already wait.
pub(crate) fn begin_exit() {
    IS_EXITING.store(true, Ordering::Relaxed);
}

/// Writes a line, which includes its line break.
pub(crate) fn write_line(line: &[u8]) -> io::Result<()> {
    write_in_one_piece(line, Begins::Line)
}

/// Writes as much of a line as standard error takes in non-blocking mode. Returns the rest.
#[cfg(feature = "logging")]
pub(crate) fn write_what_fits<'a>(
    stderr: &mut StderrLock<'_>,
    line: &'a [u8],
) -> io::Result<&'a [u8]> {
    if IS_WITHIN_LINE.load(Ordering::Relaxed) && write_once(stderr, b"\n")? == 0 {
        return Ok(line);
    }
    let mut rest = line;
    while !rest.is_empty() {
        match write_once(stderr, rest)? {
            0 => break,
            written => rest = &rest[written..],
        }
    }
    Ok(rest)
}

/// Writes the rest of a line that [`write_what_fits`] has begun.
#[cfg(feature = "logging")]
pub(crate) fn finish_line(rest: &[u8]) -> io::Result<()> {
    write_in_one_piece(rest, Begins::WithinLine)
}

/// Returns `true` if the program exits, and the reader makes no room within [`STALL_TIME`].
pub(crate) fn is_stalled() -> bool {
    is_exiting() && wait_for_room().is_err()
}

/// Runs `print`, which uses standard error directly, in a program that exits.
pub(crate) fn muted_if_stalled<T>(print: impl FnOnce() -> T) -> T {
    // The log's own thread must not take the room, or `print` would fail in this mode.
    let _turn = if system::is_non_blocking() {
        Some(stderr().lock())
    } else {
        None
    };
    match wait_for_room() {
        Ok(()) => print(),
        Err(_stalled) => system::muted(print),
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Begins {
    Line,
    #[cfg(feature = "logging")]
    WithinLine,
}

/// Waits without the lock until the first bytes fit, and then keeps the lock.
fn write_in_one_piece(bytes: &[u8], begins: Begins) -> io::Result<()> {
    let (mut stderr, written) = retry(|timeout| {
        // If there is no room, an `eprintln!` may be blocked while it holds the lock.
        if !may_write(timeout) {
            return Ok(None);
        }
        let mut stderr = stderr().lock();
        if begins == Begins::Line && IS_WITHIN_LINE.load(Ordering::Relaxed) {
            write_all(&mut stderr, b"\n")?;
        }
        match write_some(&mut stderr, bytes, Duration::ZERO)? {
            Some(written) => Ok(Some((stderr, written))),
            None => Ok(None),
        }
    })?;
    write_all(&mut stderr, &bytes[written..])
}

fn write_all(stderr: &mut StderrLock<'_>, mut rest: &[u8]) -> io::Result<()> {
    while !rest.is_empty() {
        let written = retry(|timeout| write_some(stderr, rest, timeout))?;
        rest = &rest[written..];
    }
    Ok(())
}

/// Waits up to `timeout` for room, and writes the beginning of `bytes`. Returns `None` if there is no
/// room, or if another writer has taken it.
fn write_some(
    stderr: &mut StderrLock<'_>,
    bytes: &[u8],
    timeout: Duration,
) -> io::Result<Option<usize>> {
    if !may_write(timeout) {
        return Ok(None);
    }
    match write_once(stderr, bytes)? {
        0 => Ok(None),
        written => Ok(Some(written)),
    }
}

/// Waits up to `timeout` for room. Returns `true` if a write would not block.
///
/// A socket only reports room when most of its buffer is free, which a slow reader can take seconds
/// to achieve. So in non-blocking mode, only a write shows whether the reader has stalled.
fn may_write(timeout: Duration) -> bool {
    system::has_room(timeout) || system::is_non_blocking()
}

/// Writes the beginning of `bytes`, and returns its length. That is 0 if the write would block.
fn write_once(stderr: &mut StderrLock<'_>, bytes: &[u8]) -> io::Result<usize> {
    let size = bytes.len().min(system::write_size_max());
    loop {
        match stderr.write(&bytes[..size]) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(written) => {
                IS_WITHIN_LINE.store(bytes[written - 1] != b'\n', Ordering::Relaxed);
                WRITES.fetch_add(1, Ordering::Relaxed);
                return Ok(written);
            }
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(0),
            Err(error) => return Err(error),
        }
    }
}

fn wait_for_room() -> io::Result<()> {
    retry(|timeout| Ok(system::has_room(timeout).then_some(())))
}

/// Repeats an attempt, which may wait for the time that it gets, until it has a result. Fails if the
/// reader has stalled and the program exits.
#[expect(clippy::disallowed_methods, reason = "a thread blocks in real time")]
fn retry<T>(mut attempt: impl FnMut(Duration) -> io::Result<Option<T>>) -> io::Result<T> {
    let mut began = Instant::now();
    let mut writes = WRITES.load(Ordering::Relaxed);
    let mut timeout = Duration::ZERO;
    loop {
        if let Some(result) = attempt(timeout)? {
            IS_STALLED.store(false, Ordering::Relaxed);
            return Ok(result);
        }
        let writes_now = WRITES.load(Ordering::Relaxed);
        if writes_now != writes {
            writes = writes_now;
            began = Instant::now();
        }
        if began.elapsed() >= STALL_TIME {
            IS_STALLED.store(true, Ordering::Relaxed);
        }
        if IS_STALLED.load(Ordering::Relaxed) && is_exiting() {
            return Err(ErrorKind::TimedOut.into());
        }
        timeout = CHECK_INTERVAL;
    }
}

fn is_exiting() -> bool {
    // A panic is logged before it ends the program.
    let is_fatal = || cfg!(panic = "abort") || thread::current().name() == Some("main");
    IS_EXITING.load(Ordering::Relaxed) || thread::panicking() && is_fatal()
}
