//! Names the attempts that block their threads. A thread of its own looks for them, because the
//! blocked threads may be all that the runtime has.

use std::mem;
use std::thread::{Builder, park_timeout};
use std::time::Duration;

use parking_lot::Mutex;

use crate::jobs::Attempt;

const INTERVAL: Duration = Duration::from_millis(250);

/// A poll is reported when this many looks have found it, which takes a second. Looks are counted
/// instead of time, so that a pause of the whole program blames no job.
const LOOKS_MAX: u32 = 5;

static POLLS: Mutex<Polls> = Mutex::new(Polls {
    open: Vec::new(),
    has_thread: false,
    is_used: false,
});

struct Polls {
    /// The attempts that a thread is polling, each with the number of looks that have found it.
    open: Vec<(Attempt, u32)>,
    has_thread: bool,
    /// Whether a poll has begun since the last look.
    is_used: bool,
}

/// Runs `poll`, and reports `attempt` if that takes long. `poll` must not unwind.
pub(super) fn watched<T>(attempt: &Attempt, poll: impl FnOnce() -> T) -> T {
    let mut polls = POLLS.lock();
    polls.open.push((attempt.clone(), 0));
    polls.is_used = true;
    if !polls.has_thread {
        // After an error, the next poll tries again.
        // A panic only loses log lines.
        let thread = Builder::new().name("noex-jobs".into());
        polls.has_thread = thread.spawn(watch).is_ok();
    }
    drop(polls);

    let result = poll();
    POLLS.lock().open.retain(|(open, _)| !open.is(attempt));
    result
}

/// Returns when no attempt is polled any more.
fn watch() {
    loop {
        park_timeout(INTERVAL);
        let mut polls = POLLS.lock();
        if !mem::take(&mut polls.is_used) && polls.open.is_empty() {
            polls.has_thread = false;
            return;
        }

        let mut blocking = Vec::new();
        for (attempt, looks) in &mut polls.open {
            *looks = looks.saturating_add(1);
            if *looks == LOOKS_MAX {
                blocking.push(attempt.clone());
            }
        }
        drop(polls);
        blocking.iter().for_each(Attempt::report_blocking);
    }
}
