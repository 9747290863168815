//! `JobExplorer`: what the [explorer](noex_core::explorer) of a test learns of jobs and stored
//! messages. This is not part of the public API.
#![expect(
    clippy::exhaustive_enums,
    clippy::exhaustive_structs,
    reason = "only the crates of noex use them"
)]

use std::cell::OnceCell;
use std::sync::Arc;
use std::time::Duration;

use crate::backend::auxiliary::MessageId;

thread_local! {
    static EXPLORER: OnceCell<Arc<dyn JobExplorer>> = const { OnceCell::new() };
}

/// Each method is called in the task of the handler or the attempt that it is about.
pub trait JobExplorer {
    /// The next handler is that of this stored message or timer.
    fn row_taken(&self, row: &MessageId);

    /// The function of a job is about to run. Returns a delay for it.
    fn attempt_begins(&self, attempt: BegunAttempt) -> Option<Duration>;

    /// The function has reached a step, which may be stored.
    fn step_is_reached(&self, name: &str);

    /// The work of a step is about to run.
    fn step_begins(&self, name: &str) -> Option<StepFault>;

    /// The work of a step has ended with a value or a failure.
    fn step_ends(&self, name: &str, outcome: Result<String, String>);

    /// The attempt has ended. Returns the time to wait for the next one, instead of its back-off.
    fn attempt_ends(&self, outcome: Option<Result<(), String>>) -> Option<Duration>;
}

/// An extension of the nodes that run the previous version. Their shapes are recorded before all
/// others, whichever version starts first.
#[derive(Debug)]
pub struct PreviousRelease;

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
pub fn install(explorer: Arc<dyn JobExplorer>) {
    EXPLORER.with(|own| drop(own.set(explorer)));
}

/// Passes the explorer of this thread to `tell`, if there is one.
#[inline]
pub(crate) fn with<T: Default>(tell: impl FnOnce(&dyn JobExplorer) -> T) -> T {
    if noex_core::explorer::is_installed()
        && let Ok(Some(explorer)) = EXPLORER.try_with(|own| own.get().cloned())
    {
        return tell(&*explorer);
    }
    T::default()
}
