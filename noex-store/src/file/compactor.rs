//! `Compactor`: decides when the file is compacted, and shares the thread with the requests.
//!
//! A compaction starts 5 s after a deletion, unless the previous one is too recent. Unless the disk
//! has room for twice the file, the size of the new file is first estimated, so that a mostly empty
//! file can shrink on a tight disk. Each step checks the reserve, because the file can grow
//! meanwhile.

use std::io;
use std::time::Duration;

use noex_core::report;
use redb::Error;
use tokio::time::Instant;

use super::compaction::Compaction;
use super::disk::megabytes;
use super::estimate::Estimate;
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

/// How often a write checks whether another process reads the file.
const READER_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The file is compacted if it has grown by half, and at least by this much, while it was read.
const GROWTH_MIN: u64 = 4 << 20;

pub(super) struct Compactor {
    /// It comes before a compaction, unless the disk clearly has room.
    estimate: Option<Estimate>,
    running: Option<Compaction>,
    /// The time of the next step. `None` if the file needs no compaction.
    due: Option<Instant>,
    /// The end of the pause after the last compaction.
    paused_until: Instant,
    next_reader_check: Instant,
    /// The size of the file when its current readers were first seen.
    size_before_readers: Option<u64>,
}

impl Compactor {
    pub(super) fn new(file: &mut LockedFile) -> Self {
        let now = Instant::now();
        Self {
            estimate: None,
            running: None,
            due: if has_remains(file) { Some(now) } else { None },
            paused_until: now,
            next_reader_check: now,
            size_before_readers: None,
        }
    }

    pub(super) fn handle_write(&mut self, file: &mut LockedFile, traces: Traces) {
        if let Some(compaction) = &mut self.running {
            compaction.handle_write(traces);
        } else if self.due.is_none() && (has_remains(file) || self.have_readers_left_waste(file)) {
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

    /// Returns `true` once after the exit of readers under which the file has grown a lot.
    fn have_readers_left_waste(&mut self, file: &LockedFile) -> bool {
        let now = Instant::now();
        if now < self.next_reader_check {
            return false;
        }
        self.next_reader_check = now + READER_CHECK_INTERVAL;

        let size = || file.space().map_or(0, |space| space.used);
        if file.has_reader() {
            self.size_before_readers.get_or_insert_with(size);
            return false;
        }
        match self.size_before_readers.take() {
            Some(before) => size() > before + GROWTH_MIN.max(before / 2),
            None => false,
        }
    }

    /// Fails if the disk has no room for a second file. Returns `false` if it takes more steps to
    /// find that out.
    fn check_room(&mut self, file: &mut LockedFile) -> Result<bool, Error> {
        let mut estimate = self.estimate.take().unwrap_or_default();
        // A crash can have left a draft.
        file.remove_draft()?;
        let Some(space) = file.space() else {
            return Ok(true);
        };
        if space.spare() > 2 * space.used {
            return Ok(true);
        }

        let is_complete = file.with_tables(|tables| estimate.step(&tables.view()?))?;
        if estimate.bytes() >= space.spare() {
            let reason = format!(
                "not started, because the disk has only {} free; it needs up to {}",
                megabytes(space.free),
                megabytes(space.used.max(estimate.bytes()) + space.reserve())
            );
            return Err(io::Error::other(reason).into());
        }
        if !is_complete {
            self.estimate = Some(estimate);
        }
        Ok(is_complete)
    }

    fn try_step(&mut self, file: &mut LockedFile) -> Result<(), Error> {
        let began = Instant::now();
        let after_pause = || Some(Instant::now() + began.elapsed().min(STEP_PAUSE_MAX));
        if self.running.is_none() && !self.check_room(file)? {
            self.due = after_pause();
            return Ok(());
        }
        if let Some(space) = file.space()
            && space.is_low()
        {
            let free = megabytes(space.free);
            let reason = format!("stopped, because the disk has only {free} left");
            return Err(io::Error::other(reason).into());
        }

        let mut compaction = match self.running.take() {
            Some(running) => running,
            None => Compaction::begin(file)?,
        };
        if !compaction.step(file)? {
            self.running = Some(compaction);
            self.due = after_pause();
            return Ok(());
        }
        let bytes = compaction.finish(file)?;
        self.size_before_readers = None;
        noex_core::info!(path = ?file.path(), bytes, "store compacted");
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
