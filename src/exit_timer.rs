//! The timer that ends the program if its shutdown is blocked.

use std::future::pending;
use std::process::ExitCode;
use std::sync::{Arc, OnceLock, mpsc};
use std::thread;
use std::time::Duration;

use noex_core::log::OUTPUT;
use noex_core::report;
use noex_core::stop_budget::{SECOND_SIGNAL_TIMEOUT, StopBudget, StopMark};
use noex_supervisor::RootFailure;
use tokio::runtime::Builder;
use tokio::sync::{SetOnce, oneshot};
use tokio::time::{Instant, sleep};

#[cfg(feature = "logging")]
use crate::logging::flush_overflow;
use crate::shutdown_request::requested_of_program;
use crate::stderr;
use crate::stop_times::StopTimes;
use crate::stopping::StopSignals;

/// The released log target, on which users filter.
const LOG: &str = "noex::stopping";

/// How long a forced exit waits for its own log line.
const LAST_LINE_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a log line may take once the program is overdue, and how often that is checked.
const OVERDUE_LINE_TIMEOUT: Duration = Duration::from_secs(1);

/// How long after a request to stop the program may still wait for a slow reader of its log. The
/// last flush adds a second, and `docker stop` allows ten.
const OVERFLOW_END: Duration = Duration::from_secs(4);

/// When a signal, a request or a failure has begun the shutdown.
static REQUESTED_AT: OnceLock<Instant> = OnceLock::new();

static MAIN_ENDED: SetOnce<()> = SetOnce::const_new();

/// The exit code, once the node has stopped.
static CODE: OnceLock<i32> = OnceLock::new();

/// Starts a timer that ends the program if it outlasts its shutdown. A shutdown begins with a
/// signal, a request or a `root_failure`. A further signal leaves one second.
///
/// If `main` ends by itself, the program may take any time, for example to export its traces. The
/// timer then only ends it if its log has stalled, and only until the returned guard is dropped.
///
/// The timer has its own thread and runtime, so that it also works if `main` or all workers of
/// the program's runtime are blocked.
pub(crate) fn start(
    times: StopTimes,
    root_failure: Arc<RootFailure>,
) -> std::io::Result<oneshot::Receiver<()>> {
    let budget = times.extend(StopBudget::AFTER_SIGNAL);
    let runtime = Builder::new_current_thread().enable_all().build()?;

    let after_request = async move {
        let Ok(mut signals) = StopSignals::listen() else {
            // The main task gets the same error when it listens for signals, and reports it.
            return pending().await;
        };
        tokio::select! {
            _ = signals.next() => {}
            () = requested_of_program() => {}
            () = root_failure.happened() => {}
        }
        REQUESTED_AT.get_or_init(Instant::now);
        stderr::begin_exit();
        let limit = budget.after_jobs(times.jobs).time_of(StopMark::Deadline);
        tokio::select! {
            () = sleep(limit) => limit,
            _ = signals.next() => {
                sleep(SECOND_SIGNAL_TIMEOUT).await;
                SECOND_SIGNAL_TIMEOUT
            }
        }
    };
    let (running, guard) = oneshot::channel();
    let after_main = async move {
        MAIN_ENDED.wait().await;
        let limit = times.jobs + budget.time_of(StopMark::Deadline);
        sleep(limit).await;
        while !running.is_closed() {
            if OUTPUT.blocked_for() >= OVERDUE_LINE_TIMEOUT || stderr::is_stalled() {
                return limit;
            }
            sleep(OVERDUE_LINE_TIMEOUT).await;
        }
        pending().await
    };
    let exit = async move {
        let (limit, code) = tokio::select! {
            biased;
            limit = after_request => (limit, 1),
            limit = after_main => (limit, CODE.get().copied().unwrap_or(1)),
        };
        force_exit(limit, code);
    };

    // The thread only waits and exits, so it can't panic.
    let thread = thread::Builder::new().name("noex-end".into());
    // The thread runs until the program ends.
    drop(thread.spawn(move || runtime.block_on(exit))?);
    Ok(guard)
}

/// Records that `main` has returned, has panicked or can't start. Call this before logging why.
pub(crate) fn handle_main_ended() {
    stderr::begin_exit();
    let _is_first = MAIN_ENDED.set(());
}

/// Records that only the log is left to flush. If that hangs, `main` still keeps its exit code.
pub(crate) fn handle_node_stopped(code: ExitCode) {
    let number = (0..=u8::MAX).find(|number| ExitCode::from(*number) == code);
    CODE.get_or_init(|| number.map_or(1, i32::from));
}

/// Records the end of `main` and flushes the log when it is dropped, also after a panic.
pub(crate) struct ExitGuard;

impl Drop for ExitGuard {
    fn drop(&mut self) {
        handle_main_ended();
        flush_queue();
    }
}

/// Like [`ExitGuard`], for the end of the program, which also waits for a slow reader of the log.
pub(crate) struct LastLinesGuard;

impl Drop for LastLinesGuard {
    fn drop(&mut self) {
        handle_main_ended();
        flush_overflow(|| {
            let requested_at = REQUESTED_AT.get();
            requested_at.is_none_or(|time| time.elapsed() < OVERFLOW_END)
        });
        flush_queue();
    }
}

#[expect(clippy::exit, reason = "`main` may be blocked and unable to return")]
fn force_exit(limit: Duration, code: i32) -> ! {
    // The subscriber may be what blocks the program, so this thread never calls it.
    let (logging, logged) = mpsc::sync_channel::<()>(0);
    // A panic only loses the line.
    let _exits_silently_otherwise = thread::Builder::new().spawn(move || {
        report_overdue(limit);
        drop(logging);
    });
    let _logged_or_blocked = logged.recv_timeout(LAST_LINE_TIMEOUT);
    std::process::exit(code)
}

fn report_overdue(limit: Duration) {
    report!(
        target: LOG, error, EventKind::UncleanStop, ?limit,
        "shutdown did not finish in time: exiting now, which other nodes see as closed \
         connections; look for code that blocks `main` or the runtime's worker threads, and \
         run it on a thread of its own"
    );
    if let Some(node) = noex_core::log::node() {
        node.flush_log();
    }
    flush_queue();
}

#[cfg(feature = "logging")]
fn flush_queue() {
    crate::logging::flush();
}

#[cfg(not(feature = "logging"))]
const fn flush_queue() {}

#[cfg(not(feature = "logging"))]
fn flush_overflow(_has_time: impl Fn() -> bool) {}
