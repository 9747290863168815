//! `Queue`: the lines that wait for the log's own thread, with `NOEX_LOG_OVERFLOW=drop`.

use std::sync::{Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use std::{mem, thread};

use noex_core::log::OUTPUT;
use noex_core::process::catch;
use noex_core::report;

use crate::stderr;

/// New lines are dropped while this many bytes wait. The thread can hold as many again.
const SIZE_MAX: usize = 2 << 20;

const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

static QUEUE: Queue = Queue {
    state: Mutex::new(State {
        lines: Vec::new(),
        size: 0,
        is_writing: false,
    }),
    changed: Condvar::new(),
};

/// Waits up to one second for queued log lines to be written. Lines are only queued if
/// `NOEX_LOG_OVERFLOW=drop` is set. Without that setting, this function returns immediately.
///
/// [`#[noex::main]`](crate::main) calls this function when the program exits. Call it yourself if
/// you use [`layer`](super::layer()) without the macro. You should also call it before
/// [`std::process::exit`].
pub fn flush() {
    let is_busy = |state: &mut State| state.is_writing || !state.lines.is_empty();
    drop(
        QUEUE
            .changed
            .wait_timeout_while(QUEUE.lock(), FLUSH_TIMEOUT, is_busy),
    );
}

pub(super) struct Queue {
    state: Mutex<State>,
    changed: Condvar,
}

struct State {
    lines: Vec<Box<[u8]>>,
    size: usize,
    is_writing: bool,
}

impl Queue {
    /// Returns the program's queue, or `None` if the system can't start its thread.
    pub(super) fn start() -> Option<&'static Self> {
        static HAS_THREAD: OnceLock<bool> = OnceLock::new();
        // The thread catches the panics of the program's other log layers.
        let builder = thread::Builder::new().name("noex-log".into());
        let spawn = || builder.spawn(|| QUEUE.write_forever()).is_ok();
        if *HAS_THREAD.get_or_init(spawn) {
            Some(&QUEUE)
        } else {
            None
        }
    }

    pub(super) fn push(&self, line: &[u8]) {
        let mut state = self.lock();
        if state.size >= SIZE_MAX {
            return OUTPUT.count_dropped();
        }
        state.size += line.len();
        state.lines.push(line.into());
        if !state.is_writing {
            self.changed.notify_all();
        }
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
                is_working = stderr::write_line(&line).is_ok();
                if !is_working {
                    OUTPUT.count_dropped();
                }
            }
        }
    }

    /// Waits until there are lines, and takes them all.
    fn take(&self) -> Vec<Box<[u8]>> {
        let mut state = self.lock();
        state.is_writing = false;
        self.changed.notify_all();

        let mut state = self
            .changed
            .wait_while(state, |state| state.lines.is_empty())
            .unwrap_or_else(PoisonError::into_inner);
        state.is_writing = true;
        state.size = 0;
        mem::take(&mut state.lines)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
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
