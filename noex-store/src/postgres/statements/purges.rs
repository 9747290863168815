//! `Purge`: removes old rows in steps that a slow server can finish.

use noex_durable::backend::{Answered, BackendError, Pace};
use parking_lot::Mutex;
use tokio::time::Instant;

/// The purge of one table.
#[derive(Debug)]
pub(crate) struct Purge(Mutex<Pace>);

impl Purge {
    pub(crate) const fn new(rows_max: usize) -> Self {
        Self(Mutex::new(Pace::new(rows_max)))
    }

    /// Runs `remove` with the number of rows that it may remove. Both return whether more may be left.
    pub(crate) async fn step<F>(&self, remove: impl Fn(i64) -> F) -> Result<bool, BackendError>
    where
        F: Future<Output = Result<bool, BackendError>>,
    {
        let limit = self.0.lock().limit();
        let sent = Instant::now();
        let outcome = remove(limit as i64).await;
        let time = sent.elapsed();

        let mut pace = self.0.lock();
        match outcome {
            Ok(true) => {
                pace.handle_answer(Answered::items(limit, time));
            }
            // The number of rows is not known, so the time says nothing.
            Ok(false) => {}
            Err(_) => pace.handle_failure(time),
        }
        outcome
    }
}
