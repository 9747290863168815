//! `LockedFile`: creates, locks and opens the database file, and reopens it after an error.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind, Seek, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use noex_durable::backend::{Row, StoreError};
use redb::{Database, Error};

use super::access;
use super::auxiliary::Gate;
use super::staged_file::StagedFile;
use super::tables::Tables;
use super::verified_file::VerifiedFile;
use crate::OpenError;
use crate::schema::NewerSchema;

/// The size of redb's cache, in bytes. It is mostly needed for the index, because running servers
/// keep their states in memory.
pub(super) const CACHE_SIZE: usize = 64 << 20;

/// The number of attempts to lock the file. A node that was just killed or dropped may still hold
/// the lock briefly.
const LOCK_ATTEMPTS: u32 = 100;
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(10);

#[derive(Debug, thiserror::Error)]
#[error("another node has this file open, or `noex store` has; several nodes need PostgreSQL")]
struct InUse;

/// The database file, with an exclusive lock. This type holds the lock instead of redb, so that no
/// other node can lock the file while the database is reopened after an error.
pub(super) struct LockedFile {
    file: File,
    /// The absolute path, without symbolic links.
    path: PathBuf,
    /// Whether a power failure can't undo the rename of the file. Writes must wait for that.
    is_rename_synced: bool,
    /// The open database. It is dropped after an error, because redb then refuses all requests. The
    /// next request reopens it.
    tables: Option<Tables>,
}

impl LockedFile {
    /// Returns the file, and the id of its store. `copy_mark` is set for the target of a copy: a
    /// new file then has this row from the start. Only its owner can read a new file.
    pub(super) fn open(path: &Path, copy_mark: Option<&Row>) -> Result<(Self, u64), OpenError> {
        let open = || {
            if is_missing(path) {
                create(path, copy_mark)?;
            }
            let mut file = Self::lock(File::options().read(true).write(true), path)?;
            // The other node may have compacted the store while this node waited for the old file.
            if !access::is_at(&file.file, path)? {
                return Err(io::Error::other(InUse).into());
            }
            let id = file.with_tables(|tables| Ok(tables.id()))?;
            Ok((file, id))
        };
        open().map_err(|error| match &error {
            Error::Io(cause) if has_cause::<InUse>(cause) => {
                OpenError::InUse(store_error(path, error))
            }
            _ => OpenError::Other(store_error(path, error)),
        })
    }

    /// Creates an empty store next to this file, with the same owner and permissions.
    pub(super) fn create_draft(&self) -> Result<Self, Error> {
        self.remove_draft()?;
        let path = draft_path(&self.path);
        let mut draft = Self::lock(access::private().create_new(true), &path)?;
        access::copy(&self.file, &draft.file)?;
        draft.tables = Some(draft.open_tables(Tables::create)?);
        Ok(draft)
    }

    pub(super) fn remove_draft(&self) -> io::Result<()> {
        match fs::remove_file(draft_path(&self.path)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            outcome => outcome,
        }
    }

    /// Makes `draft` the file of the store. After an error, the old file stays in use.
    pub(super) fn replace_with(&mut self, mut draft: Self) -> Result<(), Error> {
        if let Some(tables) = draft.tables.take() {
            draft.tables = Some(tables.reload()?);
        }
        if !access::is_at(&self.file, &self.path)? || !access::is_at(&draft.file, &draft.path)? {
            return Err(io::Error::other("the file was moved or replaced").into());
        }
        access::copy(&self.file, &draft.file)?;
        draft.file.sync_all()?;
        fs::rename(&draft.path, &self.path)?;
        draft.path.clone_from(&self.path);
        draft.is_rename_synced = sync_folder(&self.path).is_ok();
        let old = std::mem::replace(self, draft);
        if self.is_rename_synced
            && let Err(error) = old.invalidate()
        {
            tracing::debug!(%error, "the old file of the store was not invalidated");
        }
        Ok(())
    }

    /// Lets other threads read the database for as long as it stays open.
    pub(super) fn lend(&self, gate: &Gate) {
        if let Some(tables) = &self.tables {
            tables.lend(gate);
        }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn with_tables<T>(
        &mut self,
        work: impl FnOnce(&Tables) -> Result<T, Error>,
    ) -> Result<T, Error> {
        // Catch panics, because redb can panic on damage that no checksum covers.
        let outcome = catch_unwind(AssertUnwindSafe(|| {
            if !self.is_rename_synced {
                sync_folder(&self.path)?;
                self.is_rename_synced = true;
            }
            let tables = match self.tables.take() {
                Some(tables) => tables,
                None => self.check()?,
            };
            let answer = work(&tables)?;
            self.tables = Some(tables);
            Ok(answer)
        }));
        outcome.unwrap_or_else(|_panic| Err(Error::Corrupted("a page is not valid".into())))
    }

    #[expect(clippy::disallowed_methods, reason = "this thread has no runtime")]
    fn lock(options: &OpenOptions, path: &Path) -> io::Result<Self> {
        let file = options.open(path)?;
        // Resolving fails for a folder in another mount namespace.
        let path = match fs::canonicalize(path) {
            Ok(resolved) if access::is_at(&file, &resolved).unwrap_or(false) => resolved,
            Ok(_) | Err(_) => std::path::absolute(path)?,
        };
        for _ in 0..LOCK_ATTEMPTS {
            match file.try_lock() {
                Ok(()) => {
                    return Ok(Self {
                        file,
                        path,
                        is_rename_synced: true,
                        tables: None,
                    });
                }
                Err(TryLockError::WouldBlock) => thread::sleep(LOCK_RETRY_DELAY),
                Err(TryLockError::Error(error)) => return Err(error),
            }
        }
        Err(io::Error::other(InUse))
    }

    /// Destroys the header of a file that was replaced. A node of an earlier release that waits for
    /// its lock would otherwise run on it.
    fn invalidate(mut self) -> io::Result<()> {
        self.tables = None;
        if !access::has_name(&self.file)? {
            self.file.rewind()?;
            self.file.write_all(b"replaced")?;
        }
        Ok(())
    }

    fn check(&self) -> Result<Tables, Error> {
        if self.file.metadata()?.len() == 0 {
            return Err(Error::Corrupted("the file is empty".into()));
        }
        self.open_tables(Tables::existing)
    }

    /// Opens the database, and passes it to `accept`. Nothing is written to the file unless both
    /// succeed.
    fn open_tables(&self, accept: fn(Database) -> Result<Tables, Error>) -> Result<Tables, Error> {
        let staged = StagedFile::new(self.file.try_clone()?).with_locks();
        let database = VerifiedFile::open(staged.clone(), CACHE_SIZE)?;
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
fn create(path: &Path, copy_mark: Option<&Row>) -> Result<(), Error> {
    let draft = LockedFile::lock(access::private().create(true), &draft_path(path))?;
    // Check again: another node may have created the file while this node waited for the lock.
    if is_missing(path) {
        // A crash can have left a draft with other permissions.
        let _not_all_file_systems_have_them = access::make_private(&draft_path(path));
        draft.file.set_len(0)?;
        let tables = draft.open_tables(Tables::create)?;
        if let Some(mark) = copy_mark {
            tables
                .write(&[mark.clone().into()])?
                .map_err(io::Error::other)?;
        }
        drop(tables);
        fs::rename(draft_path(path), path)?;
        sync_folder(path)?;
        tracing::info!(path = ?std::path::absolute(path)?, "created a new, empty store");
    }
    Ok(())
}

fn draft_path(path: &Path) -> PathBuf {
    path.with_added_extension("noex-new")
}

fn sync_folder(path: &Path) -> io::Result<()> {
    if cfg!(unix) {
        File::open(path.with_file_name("."))?.sync_all()?;
    }
    Ok(())
}

pub(super) fn store_error(path: &Path, error: Error) -> StoreError {
    let path = path.display();
    let reason = match error {
        Error::Io(error) if has_cause::<NewerSchema>(&error) => {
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

fn has_cause<E: std::error::Error + 'static>(error: &io::Error) -> bool {
    matches!(error.get_ref(), Some(cause) if cause.is::<E>())
}
