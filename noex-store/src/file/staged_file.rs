//! `StagedFile`: buffers the changes to a file in memory until `apply` is called.
//!
//! redb writes to the header of a file while opening it, even if the file then turns out to be
//! damaged. Buffering these writes leaves a damaged file unchanged.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::ops::Bound;
use std::sync::Arc;

use parking_lot::Mutex;
use redb::backends::FileBackend;
use redb::{BackendError, ConcurrencyMode, StorageBackend};

#[derive(Debug, Clone)]
pub(super) struct StagedFile {
    file: Arc<FileBackend>,
    /// The buffered changes. `None` after `apply`, when all changes go directly to the file.
    changes: Arc<Mutex<Option<Vec<Change>>>>,
    /// Whether redb may lock ranges of the file.
    has_locks: bool,
}

#[derive(Debug)]
enum Change {
    Write(u64, Vec<u8>),
    SetLen(u64),
    Sync,
}

impl StagedFile {
    pub(super) fn new(file: File) -> Self {
        Self {
            file: Arc::new(FileBackend::new(file)),
            changes: Arc::new(Mutex::new(Some(Vec::new()))),
            has_locks: false,
        }
    }

    /// Lets redb lock ranges of the file if that is possible, so that other processes can read the
    /// file during writes. Only Linux keeps these locks apart from the lock on the whole file.
    /// It only takes effect through `VerifiedFile`.
    pub(super) fn with_locks(self) -> Self {
        let start = Bound::Included(0);
        let end = Bound::Included(0);
        Self {
            has_locks: cfg!(target_os = "linux") && self.file.query_lock_range(start, end).is_ok(),
            ..self
        }
    }

    pub(super) const fn concurrency_mode(&self) -> ConcurrencyMode {
        if self.has_locks {
            ConcurrencyMode::SingleWriter
        } else {
            ConcurrencyMode::ExclusiveWriter
        }
    }

    /// Applies the buffered changes to the file. Their order is kept, so that redb can recover if
    /// the program crashes partway through.
    pub(super) fn apply(&self) -> Result<(), BackendError> {
        let mut changes = self.changes.lock();
        for change in changes.iter().flatten() {
            match change {
                Change::Write(offset, data) => self.file.write(*offset, data)?,
                Change::SetLen(len) => self.file.set_len(*len)?,
                Change::Sync => self.file.sync_data()?,
            }
        }
        *changes = None;
        Ok(())
    }

    /// Returns the file through which `VerifiedFile` locks ranges.
    pub(super) fn locks(&self) -> Result<&FileBackend, BackendError> {
        if self.has_locks {
            Ok(&self.file)
        } else {
            Err(BackendError::Unsupported)
        }
    }
}

impl StorageBackend for StagedFile {
    fn len(&self) -> Result<u64, BackendError> {
        let after = |len: u64, change: &Change| match change {
            Change::Write(offset, data) => len.max(offset + data.len() as u64),
            Change::SetLen(len) => *len,
            Change::Sync => len,
        };
        Ok(self
            .changes
            .lock()
            .iter()
            .flatten()
            .fold(self.file.len()?, after))
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        if self.changes.lock().as_ref().is_none_or(Vec::is_empty) {
            return self.file.read(offset, out);
        }

        let end = offset.saturating_add(out.len() as u64);
        if end > self.len()? {
            return Err(io::Error::from(ErrorKind::UnexpectedEof).into());
        }

        let index_of = |position: u64| (position.clamp(offset, end) - offset) as usize;
        out.fill(0);
        self.file
            .read(offset, &mut out[..index_of(self.file.len()?)])?;

        for change in self.changes.lock().iter().flatten() {
            match change {
                Change::Write(start, data) => {
                    let data = data.iter().skip(offset.saturating_sub(*start) as usize);
                    for (out, byte) in out[index_of(*start)..].iter_mut().zip(data) {
                        *out = *byte;
                    }
                }
                Change::SetLen(len) => out[index_of(*len)..].fill(0),
                Change::Sync => {}
            }
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        match &mut *self.changes.lock() {
            Some(changes) => changes.push(Change::SetLen(len)),
            None => self.file.set_len(len)?,
        }
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        match &mut *self.changes.lock() {
            Some(changes) => changes.push(Change::Sync),
            None => self.file.sync_data()?,
        }
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        match &mut *self.changes.lock() {
            Some(changes) => changes.push(Change::Write(offset, data.to_vec())),
            None => self.file.write(offset, data)?,
        }
        Ok(())
    }

    fn close(&self) -> Result<(), BackendError> {
        self.file.close()
    }
}
