//! `Explorer`: learns what the user's code does in a run of `noex::testing::explore`, and disturbs
//! it. This is not part of the public API.
//!
//! Each run has a thread of its own, and the explorer belongs to that thread. Without the feature
//! `testing`, [`with`] is a constant, so its callers compile to nothing.
#![expect(
    clippy::exhaustive_enums,
    clippy::exhaustive_structs,
    reason = "only the crates of noex use them"
)]

use std::cell::OnceCell;
use std::sync::Arc;
use std::time::Duration;

use crate::id::Pid;

/// The effects of a handler on which the explorer acts.
pub const COMMITS: &str = "commits before its end";
pub const CONTINUES: &str = "leaves work to `#[continue_]`";
pub const DELETES: &str = "deletes its state";

const IS_BUILT: bool = cfg!(feature = "testing");

thread_local! {
    static EXPLORER: OnceCell<Arc<dyn Explorer>> = const { OnceCell::new() };
}

/// Each method is called in the task of the handler, the attempt or the caller that it is about.
pub trait Explorer {
    /// The next handler is that of a stored message or timer with this `lane`.
    fn row_taken(&self, lane: &[u8]);

    /// A durable `server` begins a callback, such as `init` or `Place { count: 2 }`.
    fn handler_begins(&self, pid: Pid, server: String, message: &str);

    /// A durable server has ended its callback, if it has begun one.
    fn handler_ends(&self, pid: Pid);

    /// The running handler has an `effect`, such as `starts checkout`.
    fn did(&self, effect: String);

    /// A call with an id is about to be sent. Returns a delay for it.
    fn call_begins(&self, protocol: &str) -> Option<Duration>;

    /// The function of a job is about to run. Returns a delay for it.
    fn attempt_begins(&self, attempt: BegunAttempt) -> Option<Duration>;

    /// The work of a step is about to run.
    fn step_begins(&self, name: &str) -> Option<StepFault>;

    /// The work of a step has ended with a value or a failure.
    fn step_ends(&self, name: &str, outcome: Result<String, String>);

    /// The attempt has ended. Returns the time to wait for the next one, instead of its back-off.
    fn attempt_ends(&self, outcome: Option<Result<(), String>>) -> Option<Duration>;
}

/// An attempt of a job.
#[derive(Debug, Clone)]
pub struct BegunAttempt {
    /// The id of the job.
    pub job: String,
    /// The kind under which the job is stored.
    pub kind: Arc<str>,
    /// The name of its function.
    pub function: &'static str,
    /// The entity that has started it, such as `order 1`.
    pub owner: String,
    /// The number of the attempt, counted from 1.
    pub number: u32,
    /// The option `attempts` of the function.
    pub attempts: Option<u32>,
    /// The option `give_up_after` of the function.
    pub give_up_after: Option<Duration>,
}

/// What happens to a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepFault {
    /// Its work begins after this time, which does not count for the attempt's `timeout`.
    Delay(Duration),
    /// It fails without its work.
    Refused,
    /// It fails after its work.
    ReplyLost,
}

/// Sets the explorer of this thread. Later calls have no effect.
pub fn install(explorer: Arc<dyn Explorer>) {
    EXPLORER.with(|own| drop(own.set(explorer)));
}

/// Passes the explorer of this thread to `tell`, if there is one.
#[inline]
pub fn with<T: Default>(tell: impl FnOnce(&dyn Explorer) -> T) -> T {
    if IS_BUILT && let Some(explorer) = current() {
        return tell(&*explorer);
    }
    T::default()
}

/// Returns `true` in a thread of a run.
#[inline]
#[must_use]
pub fn is_installed() -> bool {
    with(|_| true)
}

/// Reports an effect of the running handler.
#[inline]
pub fn did(effect: impl FnOnce() -> String) {
    with(|explorer| explorer.did(effect()));
}

fn current() -> Option<Arc<dyn Explorer>> {
    // Access fails while the thread exits.
    EXPLORER.try_with(|own| own.get().cloned()).ok()?
}
