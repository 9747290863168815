//! `SharedFile`: a reader's handle to the file of a running node. It closes itself before the disk
//! fills.
//!
//! The node can't reuse any page while a snapshot is open, so each commit grows the file. A separate
//! thread watches the disk, because the reader may be blocked, for example by a full pipe.
//!
//! A reader gives up when the file has grown by more than is still free, so that a compaction has
//! room to undo the growth. Within the reserve, it only continues while it reads and the file does
//! not grow, so that a full disk can still be backed up.
//!
//! Commits are not slowed instead, because every call would pay for a backup. A reader does not
//! continue with a new snapshot, because a list would mix two moments.

use std::fs::File;
use std::ops::Bound;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{io, thread};

use parking_lot::{Mutex, RwLock};
use redb::backends::FileBackend;
use redb::{BackendError, StorageBackend};

use super::access;
use super::checksums::Checksums;
use super::disk::{self, Space, megabytes};

const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// A reader counts as idle after this many checks without a read.
const IDLE_CHECKS: u32 = 300;

#[derive(Debug, Clone)]
pub(super) struct SharedFile(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    state: RwLock<State>,
    checks_since_read: AtomicU32,
    /// `None` if the pages are verified elsewhere.
    checksums: Option<Mutex<Checksums>>,
}

#[derive(Debug)]
enum State {
    Open { backend: FileBackend, file: File },
    GivenUp(GaveUp),
}

/// The error of a reader that has released its snapshot.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error(
    "gave up reading, so that the node's disk does not fill: the node can't reuse space while its \
     file is read; the file has grown by {}, and {} are free; free some space, send the output to \
     a file instead of a pager, or read a backup on another disk",
    megabytes(*.growth),
    megabytes(*.free)
)]
struct GaveUp {
    growth: u64,
    free: u64,
}

impl SharedFile {
    /// With `checksums`, it verifies each page that redb reads.
    pub(super) fn new(file: File, checksums: Option<Checksums>) -> io::Result<Self> {
        let space = disk::space_of(&file);
        let backend = FileBackend::new(file.try_clone()?);
        let shared = Arc::new(Shared {
            state: RwLock::new(State::Open { backend, file }),
            checks_since_read: AtomicU32::new(0),
            checksums: checksums.map(Mutex::new),
        });
        if let Some(space) = space {
            let shared = Arc::downgrade(&shared);
            // This only compares sizes, so it can't panic.
            thread::Builder::new()
                .name("noex-disk".into())
                .spawn(move || watch(&shared, space))?;
        }
        Ok(Self(shared))
    }

    /// Returns `outcome`, unless the reader has given up. redb itself would name the cause only once,
    /// and answer some reads from its cache.
    pub(super) fn confirm<T>(&self, outcome: Result<T, redb::Error>) -> Result<T, redb::Error> {
        self.with_file(|_| Ok(()))?;
        outcome
    }

    /// Runs `work` unless the reader has given up. The snapshot is not released in the meantime, so
    /// no read can see a page that the node has reused.
    pub(super) fn with_file<T>(&self, work: impl FnOnce(&File) -> io::Result<T>) -> io::Result<T> {
        self.0.checks_since_read.store(0, Ordering::Relaxed);
        match &*self.0.state.read() {
            State::Open { file, .. } => work(file),
            State::GivenUp(cause) => Err(io::Error::other(*cause)),
        }
    }

    /// Like [`with_file`](Self::with_file), for the requests of redb.
    fn with_backend<T>(
        &self,
        work: impl FnOnce(&FileBackend) -> Result<T, BackendError>,
    ) -> Result<T, BackendError> {
        self.0.checks_since_read.store(0, Ordering::Relaxed);
        match &*self.0.state.read() {
            State::Open { backend, .. } => work(backend),
            State::GivenUp(cause) => Err(io::Error::other(*cause).into()),
        }
    }
}

/// Runs until the file is dropped, or the reader gives up.
#[expect(clippy::disallowed_methods, reason = "this thread has no runtime")]
fn watch(shared: &Weak<Shared>, at_start: Space) {
    loop {
        thread::sleep(CHECK_INTERVAL);
        let Some(shared) = shared.upgrade() else {
            return;
        };
        if let Some(cause) = shared.reason_to_give_up(at_start) {
            let mut state = shared.state.write();
            if let State::Open { backend, .. } = &*state {
                let _closing_the_file_also_unlocks_it = backend.close();
            }
            *state = State::GivenUp(cause);
            return;
        }
    }
}

impl Shared {
    fn reason_to_give_up(&self, at_start: Space) -> Option<GaveUp> {
        let State::Open { file, .. } = &*self.state.read() else {
            return None;
        };
        let space = disk::space_of(file)?;
        let growth = space.used.saturating_sub(at_start.used);
        let free = space.free;

        // An idle reader would keep the node from recovering from a full disk.
        let is_idle = self.checks_since_read.fetch_add(1, Ordering::Relaxed) >= IDLE_CHECKS;
        // After a compaction, the reader keeps the whole old file on the disk.
        let is_replaced = !access::has_name(file).ok()?;

        let has_taken_half = growth > free;
        if has_taken_half || (space.is_low() && (growth > 0 || is_idle || is_replaced)) {
            Some(GaveUp { growth, free })
        } else {
            None
        }
    }
}

impl StorageBackend for SharedFile {
    fn len(&self) -> Result<u64, BackendError> {
        self.with_backend(|file| file.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.with_backend(|file| file.read(offset, out))?;
        if let Some(checksums) = &self.0.checksums {
            match (offset, <&[u8; _]>::try_from(&*out)) {
                (0, Ok(header)) => checksums.lock().follow(header),
                _ => checksums.lock().verify(offset, out)?,
            }
        }
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.with_backend(|file| file.write(offset, data))
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.with_backend(|file| file.set_len(len))
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.with_backend(|file| file.sync_data())
    }

    fn close(&self) -> Result<(), BackendError> {
        self.with_backend(|file| file.close())
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.with_backend(|file| file.try_lock_range(start, end))
    }

    fn try_lock_shared_range(
        &self,
        start: Bound<u64>,
        end: Bound<u64>,
    ) -> Result<bool, BackendError> {
        self.with_backend(|file| file.try_lock_shared_range(start, end))
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.with_backend(|file| file.lock_range(start, end))
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.with_backend(|file| file.lock_shared_range(start, end))
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.with_backend(|file| file.unlock_range(start, end))
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.with_backend(|file| file.query_lock_range(start, end))
    }
}
