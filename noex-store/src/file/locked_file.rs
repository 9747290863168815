//! `LockedFile`: creates, locks and verifies the database file, and reopens it after an error.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::thread;
use std::time::Duration;

use noex_gen_server::StoreError;
use redb::{Database, Error};

use super::staged_file::StagedFile;
use super::tables::Tables;
use crate::schema::NewerSchema;

/// The size of redb's cache, in bytes. It is mostly needed for the index, because running servers
/// keep their states in memory.
const CACHE_SIZE: usize = 64 << 20;

/// The number of attempts to lock the file. A node that was just killed or dropped may still hold
/// the lock briefly.
const LOCK_ATTEMPTS: u32 = 100;
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(10);

/// The database file, with an exclusive lock. This type holds the lock instead of redb, so that no
/// other node can lock the file while the database is reopened after an error.
pub(super) struct LockedFile {
    file: File,
    /// The open database. It is dropped after an error, because redb then refuses all requests. The
    /// next request reopens it.
    tables: Option<Tables>,
}

impl LockedFile {
    /// Returns the file, and the id of its store.
    pub(super) fn open(path: &Path) -> Result<(Self, u64), StoreError> {
        let open = || {
            if is_missing(path) {
                create(path)?;
            }
            let mut file = Self::lock(File::options().read(true).write(true).open(path)?)?;
            let id = file.with_tables(|tables| Ok(tables.id()))?;
            Ok((file, id))
        };
        open().map_err(|error| store_error(path, error))
    }

    pub(super) fn with_tables<T>(
        &mut self,
        work: impl FnOnce(&Tables) -> Result<T, Error>,
    ) -> Result<T, Error> {
        // Catch panics, because redb can panic on a page that was damaged after the file was
        // verified.
        let outcome = catch_unwind(AssertUnwindSafe(|| {
            let tables = self.tables.take().map_or_else(|| self.check(), Ok)?;
            let answer = work(&tables)?;
            self.tables = Some(tables);
            Ok(answer)
        }));
        outcome.unwrap_or_else(|_panic| Err(Error::Corrupted("a page is not valid".into())))
    }

    #[expect(clippy::disallowed_methods, reason = "this thread has no runtime")]
    fn lock(file: File) -> io::Result<Self> {
        for _ in 0..LOCK_ATTEMPTS {
            match file.try_lock() {
                Ok(()) => return Ok(Self { file, tables: None }),
                Err(TryLockError::WouldBlock) => thread::sleep(LOCK_RETRY_DELAY),
                Err(TryLockError::Error(error)) => return Err(error),
            }
        }
        Err(io::Error::other(
            "another node has this file open; several nodes need PostgreSQL",
        ))
    }

    fn check(&self) -> Result<Tables, Error> {
        if self.file.metadata()?.len() == 0 {
            return Err(Error::Corrupted("the file is empty".into()));
        }
        self.open_tables(Tables::existing)
    }

    /// Opens the database, verifies all its checksums, and passes it to `accept`. Nothing is
    /// written to the file unless both the verification and `accept` succeed.
    fn open_tables(&self, accept: fn(Database) -> Result<Tables, Error>) -> Result<Tables, Error> {
        let staged = StagedFile::new(self.file.try_clone()?);
        let database = Database::builder()
            .set_cache_size(CACHE_SIZE)
            .set_check_integrity_on_open(true)
            .create_with_backend(staged.clone())?;
        let tables = accept(database)?;
        staged.apply().map_err(redb::StorageError::from)?;
        Ok(tables)
    }
}

impl Drop for LockedFile {
    fn drop(&mut self) {
        self.tables = None;
        // Unlock explicitly. Closing the file does not release the lock while a forked process has
        // a copy of the file descriptor.
        let _released_later = self.file.unlock();
    }
}

fn is_missing(path: &Path) -> bool {
    fs::symlink_metadata(path).is_err_and(|error| error.kind() == ErrorKind::NotFound)
}

/// Creates the database file under a temporary name and then renames it, so that a crash can't
/// leave an incomplete file at `path`.
fn create(path: &Path) -> Result<(), Error> {
    let draft_path = path.with_added_extension("noex-new");
    let mut options = File::options();
    let draft = LockedFile::lock(
        options
            .read(true)
            .write(true)
            .create(true)
            .open(&draft_path)?,
    )?;
    // Check again: another node may have created the file while this node waited for the lock.
    if is_missing(path) {
        draft.file.set_len(0)?;
        draft.open_tables(Tables::create)?;
        fs::rename(draft_path, path)?;
        if cfg!(unix) {
            File::open(path.with_file_name("."))?.sync_all()?;
        }
    }
    Ok(())
}

fn store_error(path: &Path, error: Error) -> StoreError {
    let path = path.display();
    let reason = match error {
        Error::Io(error) if error.get_ref().is_some_and(|it| it.is::<NewerSchema>()) => {
            return StoreError::Invalid(format!("{path}: {error}"));
        }
        Error::Io(error) => match error.kind() {
            ErrorKind::InvalidData | ErrorKind::UnexpectedEof => error.to_string(),
            _ => return StoreError::Unavailable(format!("{path}: {error}")),
        },
        Error::Corrupted(reason) => reason,
        other => format!("not a store of this version of noex ({other})"),
    };
    StoreError::Damaged(format!(
        "{path}: {reason}; restore a backup, or move the file away to start with an empty store"
    ))
}
