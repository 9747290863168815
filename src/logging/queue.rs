//! `Queue`: the lines that wait for the log's own thread.
//!
//! With `NOEX_LOG_OVERFLOW=drop`, these are all lines. Otherwise they are the overflow: the lines
//! that standard error doesn't take in non-blocking mode, and those that must not overtake them.

use std::sync::{Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use std::{io, mem, thread};

use noex_core::log::OUTPUT;
use noex_core::process::catch;
use noex_core::report;

use crate::stderr;

/// New lines are dropped while this many bytes wait. The thread can hold as many again.
const SIZE_MAX: usize = 2 << 20;

const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// How often [`flush_overflow`] asks whether it may still wait.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

pub(super) static QUEUE: Queue = Queue {
    state: Mutex::new(State {
        lines: Vec::new(),
        size: 0,
        is_writing: false,
        batches_done: 0,
        direct_writers: 0,
        has_overflow: false,
    }),
    changed: Condvar::new(),
};

/// Waits up to one second for queued log lines to be written. Lines are only queued if
/// `NOEX_LOG_OVERFLOW=drop` is set, or if standard error is full and in non-blocking mode. If no
/// line is queued, this function returns immediately.
///
/// [`#[noex::main]`](crate::main) calls this function when the program exits. Call it yourself if
/// you use [`layer`](super::layer()) without the macro. You should also call it before
/// [`std::process::exit`].
pub fn flush() {
    drop(
        QUEUE
            .changed
            .wait_timeout_while(QUEUE.lock(), FLUSH_TIMEOUT, |state| state.is_busy()),
    );
}

/// Waits for the overflow that is queued now, for as long as the program `has_time`. Call this after
/// [`stderr::begin_exit`], so that the log's thread gives up on a stalled reader.
pub(crate) fn flush_overflow(has_time: impl Fn() -> bool) {
    let mut state = QUEUE.lock();
    // Other threads may keep logging, so the queue may never be empty.
    let last_batch =
        state.batches_done + u64::from(state.is_writing) + u64::from(!state.lines.is_empty());
    while state.has_overflow && state.batches_done < last_batch && has_time() {
        (state, _) = QUEUE
            .changed
            .wait_timeout(state, CHECK_INTERVAL)
            .unwrap_or_else(PoisonError::into_inner);
    }
}

pub(super) struct Queue {
    state: Mutex<State>,
    changed: Condvar,
}

struct State {
    lines: Vec<Line>,
    size: usize,
    /// Whether the log's thread has taken a batch of lines, and not yet written all of them.
    is_writing: bool,
    batches_done: u64,
    /// The threads that have found the queue idle, and try to write their own line. They need the
    /// lock of standard error, so the log's thread, which may wait with that lock, lets them finish.
    direct_writers: usize,
    /// Whether a line was ever queued because standard error did not take it.
    has_overflow: bool,
}

enum Line {
    Whole(Box<[u8]>),
    /// The end of a line whose beginning is written.
    Rest(Box<[u8]>),
}

impl Queue {
    /// Starts the log's thread, unless it runs. Returns `false` if the system can't start it.
    pub(super) fn start(&'static self) -> bool {
        static HAS_THREAD: OnceLock<bool> = OnceLock::new();
        *HAS_THREAD.get_or_init(|| {
            // The thread catches the panics of the program's other log layers.
            let builder = thread::Builder::new().name("noex-log".into());
            builder.spawn(|| self.write_forever()).is_ok()
        })
    }

    pub(super) fn push(&self, line: &[u8]) {
        let mut state = self.lock();
        state.push(Line::Whole(line.into()));
        if !state.is_writing {
            self.changed.notify_all();
        }
    }

    /// Writes as much of a line as is possible without waiting or overtaking, and queues the rest.
    pub(super) fn write_or_push(&'static self, line: &[u8]) -> io::Result<()> {
        let mut state = self.lock();
        if state.is_busy() {
            state.push(Line::Whole(line.into()));
            return Ok(());
        }
        state.direct_writers += 1;
        drop(state);

        let written = self.write_directly(line);

        let mut state = self.lock();
        state.direct_writers -= 1;
        if state.is_busy() {
            self.changed.notify_all();
        }
        written
    }

    pub(super) fn is_busy(&self) -> bool {
        self.lock().is_busy()
    }

    fn write_directly(&'static self, line: &[u8]) -> io::Result<()> {
        // The lock is kept until the rest is queued, so that the next writer finds the queue busy.
        let mut stderr = io::stderr().lock();
        let rest = if self.is_busy() {
            line
        } else {
            stderr::write_what_fits(&mut stderr, line)?
        };
        if rest.is_empty() {
            return Ok(());
        }
        if !self.start() {
            return Err(io::ErrorKind::WouldBlock.into());
        }

        let mut state = self.lock();
        state.has_overflow = true;
        if rest.len() == line.len() {
            state.push(Line::Whole(line.into()));
        } else {
            state.push(Line::Rest(rest.into()));
        }
        Ok(())
    }

    fn write_forever(&self) {
        let mut reported = 0;
        let mut is_working = true;
        loop {
            let lines = self.take();

            // The queue has just been emptied, so the warning fits. While writes fail, each
            // warning would only cause the next one.
            let dropped = OUTPUT.dropped() - reported;
            if dropped > 0 && is_working {
                reported += dropped;
                drop(catch(|| report_dropped(dropped)));
            }

            for line in lines {
                let written = match line {
                    Line::Whole(line) => stderr::write_line(&line),
                    Line::Rest(rest) => stderr::finish_line(&rest),
                };
                is_working = written.is_ok();
                if !is_working {
                    OUTPUT.count_dropped();
                }
            }
        }
    }

    /// Waits until there are lines, and takes them all.
    fn take(&self) -> Vec<Line> {
        let mut state = self.lock();
        if state.is_writing {
            state.is_writing = false;
            state.batches_done += 1;
        }
        self.changed.notify_all();

        let mut state = self
            .changed
            .wait_while(state, |state| {
                state.lines.is_empty() || state.direct_writers > 0
            })
            .unwrap_or_else(PoisonError::into_inner);
        state.is_writing = true;
        state.size = 0;
        mem::take(&mut state.lines)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn push(&mut self, line: Line) {
        if self.size >= SIZE_MAX {
            return OUTPUT.count_dropped();
        }
        let (Line::Whole(bytes) | Line::Rest(bytes)) = &line;
        self.size += bytes.len();
        self.lines.push(line);
    }

    const fn is_busy(&self) -> bool {
        self.is_writing || !self.lines.is_empty()
    }
}

fn report_dropped(dropped: u64) {
    report!(
        warn,
        EventKind::LogLinesDropped,
        #[unfolded]
        dropped,
        "log lines dropped: standard error did not take them in time; check the \
         program that reads it, or log less"
    );
}
