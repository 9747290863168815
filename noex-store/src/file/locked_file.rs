//! `LockedFile`: creates, locks and opens the database file, and reopens it after an error.
//!
//! On a nearly full disk, a file is verified completely when it is opened. The node then punches
//! holes where the verification has read nothing, but only if the file has no reader, whose
//! snapshot that would destroy.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use noex_durable::backend::{Row, StoreError};
use parking_lot::Mutex;
use redb::{Database, Error};
use tokio::time::Instant;

use super::access;
use super::auxiliary::Gate;
use super::disk::{self, Space};
use super::full_disk::{FullDisk, Opening, is_full};
use super::staged_file::StagedFile;
use super::tables::Tables;
use super::used_pages::UsedPages;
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

/// The number of further attempts to replace a closed file, which a virus scanner may open briefly.
const RENAME_ATTEMPTS: u32 = 20;

#[derive(Debug, thiserror::Error)]
#[error("another node has this file open, or `noex store` has; several nodes need PostgreSQL")]
struct InUse;

/// The database file, with an exclusive lock. This type holds the lock instead of redb, so that no
/// other node can lock the file while the database is reopened after an error.
pub(super) struct LockedFile {
    file: File,
    /// The absolute path, without symbolic links.
    path: PathBuf,
    rename: Rename,
    /// The open database. It is dropped after an error, because redb then refuses all requests. The
    /// next request reopens it.
    tables: Option<Tables>,
    opening: Opening,
    /// Set from a write that has found the disk full until one succeeds.
    full_disk: Option<FullDisk>,
}

/// How far the rename of a compacted file has come. Requests wait until it is synced.
///
/// ```text
/// Pending ──rename──► Unsynced ──sync──► Synced
/// ```
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rename {
    /// The old file is closed, and this one still has the name of the draft. Only on Windows.
    Pending,
    /// A power failure can undo the rename.
    Unsynced,
    Synced,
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
            if is_being_replaced(path) || !access::is_at(&file.file, path)? {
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
        if self.rename == Rename::Pending {
            return Err(io::Error::other("the draft is in use"));
        }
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
        draft.path.clone_from(&self.path);
        draft.rename = Rename::Pending;
        let finished = draft.finish_rename();
        if draft.rename == Rename::Pending {
            if cfg!(windows) {
                return self.close_and_replace_with(draft);
            }
            return Ok(finished?);
        }

        *self = draft;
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

    pub(super) fn space(&self) -> Option<Space> {
        disk::space_of(&self.file)
    }

    pub(super) fn has_reader(&self) -> bool {
        disk::has_reader(&self.file)
    }

    /// Like [`with_tables`](Self::with_tables), for `work` that needs room on the disk.
    pub(super) fn write<T>(
        &mut self,
        work: impl FnOnce(&Tables) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.check_has_room()?;
        let outcome = self.with_tables(work);
        if let Err(error) = &outcome
            && let Some(full_disk) = FullDisk::of(error, Instant::now().into_std())
        {
            let error = full_disk.error(self.has_reader());
            self.full_disk.get_or_insert(full_disk);
            return Err(error.into());
        }
        self.full_disk = None;
        outcome
    }

    pub(super) fn with_tables<T>(
        &mut self,
        work: impl FnOnce(&Tables) -> Result<T, Error>,
    ) -> Result<T, Error> {
        // Catch panics, because redb can panic on damage that no checksum covers.
        let outcome = catch_unwind(AssertUnwindSafe(|| {
            self.finish_rename()?;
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
                        rename: Rename::Synced,
                        tables: None,
                        opening: Opening::default(),
                        full_disk: None,
                    });
                }
                Err(TryLockError::WouldBlock) => thread::sleep(LOCK_RETRY_DELAY),
                Err(TryLockError::Error(error)) => return Err(error),
            }
        }
        Err(io::Error::other(InUse))
    }

    /// Windows only replaces an open file on some file systems, such as NTFS. On the others, the old
    /// file must be closed first. The lock of the draft keeps other processes out meanwhile.
    #[expect(clippy::disallowed_methods, reason = "the file has its own thread")]
    fn close_and_replace_with(&mut self, draft: Self) -> Result<(), Error> {
        *self = draft;
        let mut finished = self.finish_rename();
        for _ in 0..RENAME_ATTEMPTS {
            if self.rename != Rename::Pending {
                return Ok(());
            }
            thread::sleep(LOCK_RETRY_DELAY);
            finished = self.finish_rename();
        }

        // If the old file can't be opened either, each request tries the rename again.
        if self.rename == Rename::Pending
            && let Ok(old) = Self::lock(File::options().read(true).write(true), &self.path)
        {
            *self = old;
        }
        Ok(finished?)
    }

    fn finish_rename(&mut self) -> io::Result<()> {
        if self.rename == Rename::Pending {
            fs::rename(draft_path(&self.path), &self.path)?;
            self.rename = Rename::Unsynced;
        }
        if self.rename == Rename::Unsynced {
            sync_name(&self.file, &self.path)?;
            self.rename = Rename::Synced;
        }
        Ok(())
    }

    /// Fails if the disk was full, and a write would most likely fail again.
    fn check_has_room(&mut self) -> Result<(), Error> {
        let Some(full_disk) = &mut self.full_disk else {
            return Ok(());
        };
        if self.opening.was_hindered && !disk::has_reader(&self.file) {
            full_disk.handle_reader_exit();
            self.tables = None;
        }
        // Reopening the database makes room.
        self.with_tables(|_| Ok(()))?;

        let free = self.space().map_or(0, |space| space.free);
        if let Some(full_disk) = &mut self.full_disk {
            full_disk.admit(free, self.opening, Instant::now().into_std())?;
        }
        Ok(())
    }

    fn check(&mut self) -> Result<Tables, Error> {
        if self.file.metadata()?.len() == 0 {
            return Err(Error::Corrupted("the file is empty".into()));
        }

        // A reader that comes later sees the latest commit, and so needs no unused page.
        let needs_room = self.full_disk.is_some() || self.space().is_some_and(Space::is_low);
        let was_hindered = needs_room && self.has_reader();
        let began = Instant::now();
        let tables = if needs_room && !was_hindered {
            self.open_and_make_room()?
        } else {
            self.open_tables(Tables::existing)?
        };
        let took = began.elapsed();
        self.opening = Opening { took, was_hindered };
        Ok(tables)
    }

    /// Opens the database, and returns its unused pages to the file system. redb itself can't
    /// recover from a full disk, because it frees pages only in a commit, which needs new ones.
    fn open_and_make_room(&self) -> Result<Tables, Error> {
        let used_pages = Arc::new(Mutex::new(UsedPages::default()));
        let staged = StagedFile::new(self.file.try_clone()?).with_locks();
        let database = VerifiedFile::open(staged.clone(), CACHE_SIZE, Some(&used_pages))?;
        let tables = Tables::existing(database)?;

        // On a copy-on-write file system, even the header needs room. The next attempt then has it.
        let applied = staged.apply().map_err(io::Error::from);
        if applied.as_ref().err().is_none_or(is_full) {
            // The commit that was verified must be durable before the previous one is destroyed.
            self.file.sync_data()?;
            let gaps = used_pages.lock().gaps(self.file.metadata()?.len());
            for gap in gaps {
                if let Err(error) = disk::punch_hole(&self.file, gap) {
                    noex_core::debug!(%error, "the unused space of the store was not released");
                    break;
                }
            }
        }
        applied?;
        Ok(tables)
    }

    /// Opens the database, and passes it to `accept`. Nothing is written to the file unless both
    /// succeed.
    fn open_tables(&self, accept: fn(Database) -> Result<Tables, Error>) -> Result<Tables, Error> {
        let staged = StagedFile::new(self.file.try_clone()?).with_locks();
        let database = VerifiedFile::open(staged.clone(), CACHE_SIZE, None)?;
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
        sync_name(&draft.file, path)?;
        let path = std::path::absolute(path)?;
        noex_core::info!(?path, "created a new, empty store");
    }
    Ok(())
}

fn draft_path(path: &Path) -> PathBuf {
    path.with_added_extension("noex-new")
}

/// Returns `true` if the node that owns the file may have closed it in order to replace it. Whoever
/// has got the file's lock must then leave the file alone.
pub(super) fn is_being_replaced(path: &Path) -> bool {
    if !cfg!(windows) {
        return false;
    }
    let path = fs::canonicalize(path).unwrap_or_else(|_| path.into());
    File::open(draft_path(&path))
        .is_ok_and(|draft| matches!(draft.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

/// Makes the name of `file` durable. Windows can't sync a folder, but syncs a file's metadata with
/// the file.
fn sync_name(file: &File, path: &Path) -> io::Result<()> {
    if cfg!(unix) {
        File::open(path.with_file_name("."))?.sync_all()
    } else {
        file.sync_all()
    }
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
        // redb returns these if it can't lock a range, which says nothing about the contents.
        Error::DatabaseAlreadyOpen
        | Error::LockProtocolMismatch
        | Error::WouldBlock
        | Error::Unsupported => {
            return StoreError::Unavailable(format!(
                "{path}: the file can't be locked ({error}); stop the process that has it open, \
                 or keep the file on a local disk: on NFS, it can't be read while its node runs"
            ));
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contract_c103_a_lock_error_is_never_damage() {
        for error in [
            Error::DatabaseAlreadyOpen,
            Error::LockProtocolMismatch,
            Error::WouldBlock,
            Error::Unsupported,
            Error::Io(ErrorKind::WouldBlock.into()),
        ] {
            let error = store_error(Path::new("shop.db"), error);
            assert!(matches!(error, StoreError::Unavailable(_)), "{error}");
        }
    }

    /// On NFS, the node's lock on the whole file is a lock on all of its ranges.
    #[cfg(target_os = "linux")]
    #[test]
    fn contract_c103_a_reader_on_nfs_does_not_call_a_locked_file_damaged() {
        use std::ops::Bound::Unbounded;

        use redb::StorageBackend;
        use redb::backends::FileBackend;

        use crate::file::snapshot::{Snapshot, Verify};

        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("shop.db");
        drop(LockedFile::open(&path, None).unwrap());
        let node = LockedFile::lock(File::options().read(true).write(true), &path).unwrap();
        let ranges = FileBackend::new(node.file.try_clone().unwrap());
        assert!(ranges.try_lock_range(Unbounded, Unbounded).unwrap());

        let error = Snapshot::of_any(&path, Verify::WholeFile).err().unwrap();
        assert!(matches!(error, StoreError::Unavailable(_)), "{error}");
        assert!(error.to_string().contains("can't be locked"), "{error}");

        ranges.unlock_range(Unbounded, Unbounded).unwrap();
        drop(node);
        assert!(
            Snapshot::of_any(&path, Verify::WholeFile)
                .unwrap()
                .is_some()
        );
    }
}
