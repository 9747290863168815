//! Pure: when a write is tried again after the disk was full.
//!
//! After each failed write, redb reads the whole file. So writes are refused without an attempt until
//! one has a chance.

use std::io::{self, ErrorKind};
use std::time::{Duration, Instant};

/// A write is tried as soon as this many more bytes are free than at the last attempt.
const GAIN_MIN: u64 = 128 << 10;

/// It is also tried after a pause, because it may be smaller, or a quota may have been raised.
const PAUSE: Duration = Duration::from_secs(2);
const PAUSE_WITH_READER: Duration = Duration::from_mins(1);

/// The pause is at least this many times as long as it takes to read the file.
const PAUSE_PER_REOPENING: u32 = 10;

pub(super) struct FullDisk {
    /// The message of the operating system.
    cause: String,
    attempted_at: Instant,
    free_at_attempt: u64,
}

/// What happened when the file was last opened.
#[derive(Clone, Copy, Default)]
pub(super) struct Opening {
    pub(super) took: Duration,
    /// Whether a reader kept the unused pages from being returned to a full disk.
    pub(super) was_hindered: bool,
}

impl FullDisk {
    /// Returns `None` if `error` has another cause.
    pub(super) fn of(error: &redb::Error, now: Instant) -> Option<Self> {
        match error {
            redb::Error::Io(error) if is_full(error) => Some(Self {
                cause: error.to_string(),
                attempted_at: now,
                free_at_attempt: 0,
            }),
            _ => None,
        }
    }

    /// Counts an attempt to write, or returns the error with which the write is refused.
    pub(super) fn admit(&mut self, free: u64, opening: Opening, now: Instant) -> io::Result<()> {
        let pause = if opening.was_hindered {
            PAUSE_WITH_READER
        } else {
            PAUSE
        };
        let pause = pause.max(opening.took * PAUSE_PER_REOPENING);
        if free < self.free_at_attempt.saturating_add(GAIN_MIN) && now < self.attempted_at + pause {
            return Err(self.error(opening.was_hindered));
        }
        self.attempted_at = now;
        self.free_at_attempt = free;
        Ok(())
    }

    /// Lets the next write through if there is any room.
    pub(super) const fn handle_reader_exit(&mut self) {
        self.free_at_attempt = 0;
    }

    pub(super) fn error(&self, has_reader: bool) -> io::Error {
        let mut message = self.cause.clone();
        if has_reader {
            message += "; another process is reading the file, so its space can't be reused: end \
                        that process, such as a suspended `noex store`";
        }
        io::Error::new(ErrorKind::StorageFull, message)
    }
}

pub(super) fn is_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded
    )
}
