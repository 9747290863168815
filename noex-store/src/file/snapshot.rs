//! `Snapshot`: reads a file as it was at one moment, and never changes it.
//!
//! A backup reads one transaction, which redb shares between processes with locks on byte ranges.
//! It does not pause writes, because a slow or stopped backup would then stop the node.

use std::fs::{File, TryLockError};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use noex_durable::backend::auxiliary_tables::AuxiliaryTables;
use noex_durable::backend::pages::{Reading, Rows};
use noex_durable::backend::{Key, Scan, StateInfo, StoreError, StoredRow, Usage};
use redb::{ConcurrencyMode, Database, DatabaseError, Error, ReadOnlyDatabase, ReadableDatabase};

use super::access;
use super::auxiliary::Client;
use super::checksums::Checksums;
use super::image::Image;
use super::locked_file::{CACHE_SIZE, is_being_replaced, store_error};
use super::migrations::schema_of;
use super::shared_file::SharedFile;
use super::staged_file::StagedFile;
use super::verified_file::VerifiedFile;
use super::view::View;

/// The attempts to open a file whose node is just starting or ending.
const ATTEMPTS: u32 = 20;
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// What a snapshot checks for damage.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verify {
    /// Each page when it is read, so that a lookup stays quick in a large file.
    PagesRead,
    /// All pages when the file is opened. A copy or a check thus finds damage in the indexes too, and
    /// a change does not stop halfway.
    WholeFile,
}

pub(crate) struct Snapshot {
    moment: Arc<Moment>,
    auxiliary: Client,
}

pub(crate) struct Moment {
    view: View,
    path: PathBuf,
    /// The file, if a node uses it.
    shared: Option<SharedFile>,
    /// The database, and the lock if no node has it.
    _open: Box<dyn Send + Sync>,
}

impl Moment {
    pub(super) fn with_view<T>(
        &self,
        work: impl FnOnce(&View) -> Result<T, Error>,
    ) -> Result<T, StoreError> {
        guarded(&self.path, || match &self.shared {
            Some(shared) => shared.confirm(work(&self.view)),
            None => work(&self.view),
        })
    }
}

impl Snapshot {
    /// Opens a file that no node uses, and keeps nodes from opening it. Returns `None` if a node
    /// has it open.
    pub(crate) fn of_closed(path: &Path) -> Result<Option<Self>, StoreError> {
        retry(path, || Self::open_closed(path, Verify::WholeFile))
    }

    /// Opens a file whether or not a node uses it. Returns `None` if that node does not share it.
    pub(crate) fn of_any(path: &Path, verify: Verify) -> Result<Option<Self>, StoreError> {
        retry(path, || match Self::open_closed(path, verify)? {
            None if cfg!(target_os = "linux") => Self::open_shared(path, verify),
            closed => Ok(closed),
        })
    }

    /// Opens an [`Image`] of a running node's file, in the directory of `target`. Returns `None` if
    /// no node uses the file, or no image can be made. The file must then be read directly.
    ///
    /// Fails if the reader has given up, because a direct read would cost the node even more space.
    pub(crate) fn of_image(path: &Path, target: &Path) -> Result<Option<Self>, StoreError> {
        let mut reader = None;
        let error = match guarded(path, || Self::open_image(path, target, &mut reader)) {
            Ok(image) => return Ok(image),
            Err(error) => error,
        };
        noex_core::debug!(%error, "no image of the store was made");
        match reader {
            Some(reader) => guarded(path, || reader.confirm(Ok(None))),
            None => Ok(None),
        }
    }

    pub(crate) fn with_view<T>(
        &self,
        work: impl FnOnce(&View) -> Result<T, Error>,
    ) -> Result<T, StoreError> {
        self.moment.with_view(work)
    }

    fn open_closed(path: &Path, verify: Verify) -> Result<Option<Self>, Error> {
        let file = File::open(path)?;
        match file.try_lock_shared() {
            Ok(()) if !is_being_replaced(path) && access::is_at(&file, path)? => {}
            Ok(()) | Err(TryLockError::WouldBlock) => return Ok(None),
            Err(TryLockError::Error(error)) => return Err(error.into()),
        }
        if file.metadata()?.len() == 0 {
            return Err(Error::Corrupted("the file is empty".into()));
        }
        Self::open_unshared(file, path, verify).map(Some)
    }

    /// If reading the node's file fails, `reader` is left with that file.
    fn open_image(
        path: &Path,
        target: &Path,
        reader: &mut Option<SharedFile>,
    ) -> Result<Option<Self>, Error> {
        let file = File::open(path)?;
        if !cfg!(target_os = "linux") || file.try_lock_shared().is_ok() {
            return Ok(None);
        }
        let image = Image::begin(&file, target)?;
        // A compaction may have replaced the file in the meantime.
        drop(file);
        let file = {
            let shared = reader.insert(SharedFile::new(File::open(path)?, None)?);
            let database = open_beside_node(&mut Database::builder(), shared)?;
            let _snapshot = database.begin_read()?;
            image.finish(shared)?
        };
        *reader = None;
        Self::open_unshared(file, path, Verify::WholeFile).map(Some)
    }

    fn open_unshared(file: File, path: &Path, verify: Verify) -> Result<Self, Error> {
        // The repair after a crash stays in memory, because the changes are never applied.
        let file = StagedFile::new(file);
        let database = match verify {
            Verify::PagesRead => VerifiedFile::open(file, CACHE_SIZE / 4, None)?,
            Verify::WholeFile => Database::builder()
                .set_cache_size(CACHE_SIZE / 4)
                .set_check_integrity_on_open(true)
                .create_with_backend(file)?,
        };
        Self::new(database, path, None)
    }

    fn open_shared(path: &Path, verify: Verify) -> Result<Option<Self>, Error> {
        let file = File::open(path)?;
        let checksums = (verify == Verify::PagesRead).then(Checksums::default);
        let shared = SharedFile::new(file.try_clone()?, checksums)?;
        let opened = open_beside_node(
            Database::builder().set_check_integrity_on_open(verify == Verify::WholeFile),
            &shared,
        );
        let snapshot = match opened {
            Ok(database) => Self::new(database, path, Some(shared.clone())).map(Some),
            // The node holds none of the locks of a writer that shares its file.
            Err(DatabaseError::RepairAborted) => Ok(None),
            Err(error) => Err(error.into()),
        };
        // A compaction may have replaced the file in the meantime.
        if snapshot.is_err() && !access::is_at(&file, path)? {
            return Ok(None);
        }
        shared.confirm(snapshot)
    }

    fn new(
        database: impl ReadableDatabase + Send + Sync + 'static,
        path: &Path,
        shared: Option<SharedFile>,
    ) -> Result<Self, Error> {
        schema_of(&database)?;
        let moment = Arc::new(Moment {
            view: View::new(database.begin_read()?)?,
            path: path.into(),
            shared,
            _open: Box::new(database),
        });
        let auxiliary = Client::Snapshot(Arc::clone(&moment));
        Ok(Self { moment, auxiliary })
    }
}

/// These reads block their thread.
impl Rows for Snapshot {
    fn read<'a>(&'a self, keys: &'a [Key]) -> Reading<'a, Vec<Option<StoredRow>>> {
        Box::pin(async { self.with_view(|view| view.read(keys.to_vec())) })
    }

    fn scan<'a>(&'a self, scan: &'a Scan) -> Reading<'a, Vec<StateInfo>> {
        Box::pin(async { self.with_view(|view| view.scan(scan)) })
    }

    fn kinds(&self) -> Reading<'_, Vec<String>> {
        Box::pin(async { self.with_view(View::kinds) })
    }

    fn usage(&self) -> Reading<'_, Usage> {
        Box::pin(async { self.with_view(View::usage) })
    }

    fn auxiliary(&self) -> &dyn AuxiliaryTables {
        &self.auxiliary
    }
}

fn open_beside_node(
    builder: &mut redb::Builder,
    file: &SharedFile,
) -> Result<ReadOnlyDatabase, DatabaseError> {
    builder
        .set_cache_size(CACHE_SIZE / 4)
        .set_concurrency_mode(ConcurrencyMode::SingleWriter)
        .open_read_only_with_backend(file.clone())
}

#[expect(clippy::disallowed_methods, reason = "nothing else runs yet")]
fn retry(
    path: &Path,
    open: impl Fn() -> Result<Option<Snapshot>, Error>,
) -> Result<Option<Snapshot>, StoreError> {
    for _ in 0..ATTEMPTS {
        if let Some(snapshot) = guarded(path, &open)? {
            return Ok(Some(snapshot));
        }
        thread::sleep(RETRY_DELAY);
    }
    Ok(None)
}

/// Catches panics, because redb can panic on a damaged page.
fn guarded<T>(path: &Path, work: impl FnOnce() -> Result<T, Error>) -> Result<T, StoreError> {
    let invalid = || io::Error::new(io::ErrorKind::InvalidData, "a page is not valid");
    catch_unwind(AssertUnwindSafe(work))
        .unwrap_or_else(|_panic| Err(invalid().into()))
        .map_err(|error| store_error(path, error))
}
