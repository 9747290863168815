//! Repeats a test that has missed a time limit while its process did not run.

use std::any::Any;
use std::env;
use std::fs::File;
use std::io::{Write, stderr};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use tokio::runtime::Builder;

const ATTEMPTS_MAX: usize = 4;

/// How often a thread checks that it still runs.
const TICK: Duration = Duration::from_millis(5);

/// A gap between two ticks that counts as a stall. The tightest bound of a test has 50 ms to spare.
const STALL: Duration = Duration::from_millis(40);

/// The variable with the path of a file that gets a line for each repeat. `.ci/run` counts them.
const REPEATS_FILE: &str = "TEST_REPEATS_FILE";

/// Like `assert!`, for a condition that a stall of the machine can make false.
///
/// [`retry_after_stall`] excuses such a failure. So don't use it to check that a call has
/// succeeded.
#[macro_export]
macro_rules! assert_in_time {
    ($condition:expr $(,)?) => {
        assert!($condition, "timed out: {}", stringify!($condition))
    };
    ($condition:expr, $($message:tt)+) => {
        assert!($condition, "timed out: {}", format_args!($($message)+))
    };
}

/// Runs a test that has an upper bound on the real clock, on a runtime with two workers.
///
/// If it misses a time limit, and the process has stalled meanwhile, it runs again on a new
/// runtime. It only passes if one whole attempt does. Code that is slow or blocks the runtime is no
/// stall, because a separate thread measures that.
///
/// The time limits are [`assert_in_time!`](crate::assert_in_time), the waits of this crate such as
/// [`eventually`](crate::eventually), and an unwrapped `tokio::time::timeout`. Any other failure
/// ends the test at once. That includes a call that has timed out, because it may have been lost.
pub fn retry_after_stall(test: impl AsyncFn()) {
    retry_after_stall_of(STALL, test);
}

/// Like [`retry_after_stall`], for a test whose bounds only a `stall` of this length can break.
pub fn retry_after_stall_of(stall: Duration, test: impl AsyncFn()) {
    retry_on(Builder::new_multi_thread().worker_threads(2), stall, test);
}

/// Like [`retry_after_stall`], with another kind of runtime.
pub fn retry_after_stall_on(runtime: &mut Builder, test: impl AsyncFn()) {
    retry_on(runtime, STALL, test);
}

fn retry_on(runtime: &mut Builder, stall: Duration, test: impl AsyncFn()) {
    retry(stall, &mut || {
        let runtime = runtime.enable_all().build().unwrap();
        runtime.block_on(Box::pin(test()) as Pin<Box<dyn Future<Output = ()> + '_>>);
    });
}

fn retry(stall: Duration, test: &mut dyn FnMut()) {
    for _ in 1..ATTEMPTS_MAX {
        let began = Instant::now();
        let is_over = AtomicBool::new(false);
        let (outcome, gap) = thread::scope(|scope| {
            let gap = scope.spawn(|| longest_gap(began, &is_over));
            let outcome = catch_unwind(AssertUnwindSafe(&mut *test));
            is_over.store(true, Ordering::Relaxed);
            (outcome, gap.join().unwrap())
        });
        let Err(panic) = outcome else { return };
        let text = text_of(&*panic);
        if gap < stall || !is_time_limit(text) {
            resume_unwind(panic);
        }
        announce(text, gap);
    }
    test();
}

fn text_of(panic: &(dyn Any + Send)) -> &str {
    match panic.downcast_ref::<String>() {
        Some(text) => text.as_str(),
        None => panic.downcast_ref::<&str>().copied().unwrap_or("a panic"),
    }
}

/// The text tells the kind of a failure, because the test harness shows no payload of another type.
fn is_time_limit(text: &str) -> bool {
    text.starts_with("timed out: ") || text.ends_with(": Elapsed(())")
}

fn announce(text: &str, gap: Duration) {
    let thread = thread::current();
    let test = thread.name().unwrap_or("a test");
    let cause = text.lines().next().unwrap_or_default();
    let line = format!("== repeating {test} after a stall of {gap:?}: {cause}\n");

    // The test harness would hide `eprintln!` if the test passes.
    stderr().write_all(line.as_bytes()).unwrap();
    if let Some(path) = env::var_os(REPEATS_FILE) {
        let mut file = File::options()
            .create(true)
            .append(true)
            .open(path)
            .unwrap();
        file.write_all(line.as_bytes()).unwrap();
    }
}

fn longest_gap(mut last: Instant, is_over: &AtomicBool) -> Duration {
    let mut longest = Duration::ZERO;
    while !is_over.load(Ordering::Relaxed) {
        thread::sleep(TICK);
        let now = Instant::now();
        longest = longest.max(now - last);
        last = now;
    }
    longest.max(last.elapsed())
}
