//! `Speed`: how long the simulated store works on a request, and when it gives up.

use std::time::Duration;

use noex_durable::backend::{BackendError, Commit};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

/// The time after which a statement is cancelled.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(5);

/// With the default, the store needs no time.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Speed {
    /// Added to the time of each request, also of those for leases.
    pub(crate) round_trip: Duration,
    pub(crate) written_row: Duration,
    pub(crate) read_row: Duration,
    /// No commit begins before this time.
    pub(crate) stalled_until: Option<Instant>,
}

/// One of the connections of a node. It runs one statement at a time.
#[derive(Debug, Default)]
pub(super) struct Statements(Mutex<()>);

impl Speed {
    /// Returns `true` unless requests take their usual time.
    pub(super) fn is_slow(&self) -> bool {
        let times = [
            self.round_trip,
            self.written_row,
            self.read_row,
            self.stall(),
        ];
        times.iter().any(|time| !time.is_zero())
    }

    fn stall(&self) -> Duration {
        self.stalled_until
            .map_or(Duration::ZERO, |end| end - Instant::now())
    }
}

impl Statements {
    /// Waits for as long as it takes to write `commits`.
    pub(super) async fn write(&self, speed: Speed, commits: &[Commit]) -> Result<(), BackendError> {
        if !speed.is_slow() {
            return Ok(());
        }
        let auxiliary = commits
            .iter()
            .filter_map(|commit| commit.auxiliary.as_ref());
        let rows = commits.len() + auxiliary.map(|rows| rows.load().rows).sum::<usize>();
        let time = speed.written_row * rows as u32;

        let _turn = self.0.lock().await;
        if commits.len() > 1 {
            return run(speed.stall() + time).await;
        }
        // As with PostgreSQL, a single commit gets the time that it needs.
        run(speed.stall()).await?;
        sleep(time).await;
        Ok(())
    }

    /// Waits for as long as it takes to read this many `rows`.
    pub(super) async fn read(&self, speed: Speed, rows: usize) -> Result<(), BackendError> {
        if speed.read_row.is_zero() {
            return Ok(());
        }
        let _turn = self.0.lock().await;
        run(speed.read_row * rows as u32).await
    }
}

async fn run(time: Duration) -> Result<(), BackendError> {
    sleep(time.min(STATEMENT_TIMEOUT)).await;
    if time > STATEMENT_TIMEOUT {
        return Err(BackendError::Unavailable("statement timeout".into()));
    }
    Ok(())
}
