//! How much a test does in this run.

use std::cell::Cell;
use std::fs::File;
use std::io::Write;
use std::panic::Location;
use std::{env, thread};

/// The variable with the path of a file that lists the tests with two sizes. `.ci/run --all` runs
/// only those tests again.
const SIZES_FILE: &str = "TEST_SIZES_FILE";

thread_local! {
    static IS_LISTED: Cell<bool> = const { Cell::new(false) };
}

/// Chooses how much a test does, such as its seeds or its number of keys. Returns `quick`, unless
/// `NOEX_THOROUGH_TESTS` is set.
///
/// Call it on the test's own thread, whose name tells `.ci/run` which test has two sizes.
#[track_caller]
pub fn quick_or_thorough<T>(quick: T, thorough: T) -> T {
    if env::var_os("NOEX_THOROUGH_TESTS").is_some() {
        return thorough;
    }
    if !IS_LISTED.replace(true) {
        list_current_test(Location::caller());
    }
    quick
}

fn list_current_test(caller: &Location<'_>) {
    let Some(path) = env::var_os(SIZES_FILE) else {
        return;
    };
    let thread = thread::current();
    let line = format!("{} {caller}\n", thread.name().unwrap_or("unnamed-thread"));
    let file = File::options().create(true).append(true).open(path);
    // One write, so that the lines of concurrent tests don't mix.
    file.unwrap().write_all(line.as_bytes()).unwrap();
}

/// Whether `NOEX_LONG_TESTS` asks for the long form of the tests, in which some take ten minutes.
pub fn is_long_run() -> bool {
    env::var_os("NOEX_LONG_TESTS").is_some()
}
