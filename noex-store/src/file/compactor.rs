//! `Compactor`: decides when the file is compacted, and shares the thread with the requests.

use std::time::Duration;

use noex_core::report;
use redb::Error;
use tokio::time::Instant;

use super::compaction::Compaction;
use super::locked_file::LockedFile;
use super::tables::Traces;

/// The time from a deletion to its compaction, so that one compaction covers many deletions.
const DELAY: Duration = Duration::from_secs(5);

/// The pause after a compaction, for each MiB that it has copied. It limits the wear of the disk.
const PAUSE_PER_MIB: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_hours(24);

const RETRY_DELAY: Duration = Duration::from_mins(10);

/// After a step, requests get as much time as the step took, up to this limit. The limit bounds the
/// number of changed states that the next step has to copy again.
const STEP_PAUSE_MAX: Duration = Duration::from_millis(100);

pub(super) struct Compactor {
    running: Option<Compaction>,
    /// The time of the next step. `None` if the file has no bytes of deleted states.
    due: Option<Instant>,
    /// The end of the pause after the last compaction.
    paused_until: Instant,
}

impl Compactor {
    pub(super) fn new(file: &mut LockedFile) -> Self {
        let now = Instant::now();
        Self {
            running: None,
            due: if has_remains(file) { Some(now) } else { None },
            paused_until: now,
        }
    }

    pub(super) fn handle_write(&mut self, file: &mut LockedFile, traces: Traces) {
        if let Some(compaction) = &mut self.running {
            compaction.handle_write(traces);
        } else if self.due.is_none() && has_remains(file) {
            self.due = Some(self.paused_until.max(Instant::now() + DELAY));
        }
    }

    pub(super) fn step(&mut self, file: &mut LockedFile) {
        if let Err(error) = self.try_step(file) {
            self.fail(file, &error);
        }
    }

    /// Ends a running compaction because a request has failed.
    pub(super) fn give_way(&mut self, file: &LockedFile, error: &Error) {
        if self.running.is_some() {
            self.fail(file, error);
        }
    }

    pub(super) fn cancel(&mut self, file: &LockedFile) {
        if self.running.take().is_some() {
            let _removed_by_the_next_compaction = file.remove_draft();
        }
    }

    pub(super) const fn due(&self) -> Option<Instant> {
        self.due
    }

    fn try_step(&mut self, file: &mut LockedFile) -> Result<(), Error> {
        let began = Instant::now();
        let mut compaction = match self.running.take() {
            Some(running) => running,
            None => Compaction::begin(file)?,
        };
        if !compaction.step(file)? {
            self.running = Some(compaction);
            self.due = Some(Instant::now() + began.elapsed().min(STEP_PAUSE_MAX));
            return Ok(());
        }
        let bytes = compaction.finish(file)?;
        tracing::info!(path = ?file.path(), bytes, "store compacted");
        let pause = PAUSE_PER_MIB.mul_f64(bytes as f64 / f64::from(1 << 20));
        self.paused_until = Instant::now() + pause.clamp(DELAY, PAUSE_MAX);
        self.due = if has_remains(file) {
            Some(self.paused_until)
        } else {
            None
        };
        Ok(())
    }

    fn fail(&mut self, file: &LockedFile, error: &Error) {
        self.running = None;
        let _removed_by_the_next_compaction = file.remove_draft();
        self.due = Some(Instant::now() + RETRY_DELAY);
        report!(
            warn, EventKind::StoreNotPurged, path = ?file.path(), %error,
            "store not compacted, so the file keeps the bytes of deleted states: trying again in \
             10 minutes; this needs room for a second file in the same folder"
        );
    }
}

fn has_remains(file: &mut LockedFile) -> bool {
    file.with_tables(|tables| Ok(tables.has_remains()))
        .unwrap_or(true)
}
