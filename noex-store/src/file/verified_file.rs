//! `VerifiedFile`: verifies each page that redb reads from the disk.
//!
//! redb itself verifies either the whole file when it opens it, or nothing.
//!
//! redb stores the checksum of a page in its parent. This type lies below redb, notes the checksums
//! in each page that passes, and refuses a page that differs or is unknown. The checksums of rows
//! are not enough: a damaged key or inner page would read as a missing row. This code does not know
//! multimap tables, so a release that adds one must raise the schema version.
//!
//! A clean stop stores which pages are free, so the next start reads little. redb can store that
//! with each commit (`quick_repair`), but each commit would then write about 0.1 MB more for each
//! GB.
//!
//! One bit has no checksum: the one in redb's header that completes a commit. If it flips between a
//! crash and the next start, the last commit is undone.

use std::io;
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use redb::{BackendError, Database, Error, StorageBackend};

use super::checksums::{Checksums, HEADER_SIZE, LEAF, was_closed};
use super::staged_file::StagedFile;
use super::used_pages::UsedPages;

#[derive(Debug)]
pub(super) struct VerifiedFile {
    file: StagedFile,
    checksums: Mutex<Checksums>,
    /// Whether a repair is listing the pages of our tables, which it has just verified. It reads
    /// each leaf again only to see that it is one, and clears its cache afterwards.
    is_listing_pages: Arc<AtomicBool>,
    /// Where the pages that are read or written are noted, for as long as the opener wants them.
    used_pages: Weak<Mutex<UsedPages>>,
}

impl VerifiedFile {
    /// Opens the database in `file`. All of it is read only if its last writer has not closed it:
    /// after a crash, or after an error such as a damaged page. It is also read to find the
    /// `used_pages`.
    pub(super) fn open(
        file: StagedFile,
        cache_size: usize,
        used_pages: Option<&Arc<Mutex<UsedPages>>>,
    ) -> Result<Database, Error> {
        // A shorter file is new, or redb refuses it.
        let mut header = [0; HEADER_SIZE];
        if file.len().map_err(io::Error::from)? >= HEADER_SIZE as u64 {
            file.read(0, &mut header).map_err(io::Error::from)?;
        }
        let is_listing_pages = Arc::new(AtomicBool::new(false));
        let verified = Self {
            file,
            checksums: Mutex::new(Checksums::new(&header)),
            is_listing_pages: Arc::clone(&is_listing_pages),
            used_pages: used_pages.map(Arc::downgrade).unwrap_or_default(),
        };
        let database = Database::builder()
            .set_cache_size(cache_size)
            .set_concurrency_mode(verified.file.concurrency_mode())
            .set_check_integrity_on_open(!was_closed(&header) || used_pages.is_some())
            .set_repair_callback(move |repair| {
                // redb reports these values before and after that step.
                let is_listing = (0.6..0.9).contains(&repair.progress());
                is_listing_pages.store(is_listing, Ordering::Relaxed);
            })
            .create_with_backend(verified)?;
        Ok(database)
    }

    fn note_use(&self, offset: u64, length: usize) {
        if let Some(pages) = self.used_pages.upgrade() {
            pages.lock().add(offset, length);
        }
    }
}

impl StorageBackend for VerifiedFile {
    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        if self.is_listing_pages.load(Ordering::Relaxed)
            && self.checksums.lock().has_only_rows(offset)
        {
            // These bytes make each lookup fail. Zeros would be a leaf without rows.
            out.fill(0xff);
            out[0] = LEAF;
            return Ok(());
        }
        self.file.read(offset, out)?;
        self.note_use(offset, out.len());
        Ok(self.checksums.lock().verify(offset, out)?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.checksums.lock().handle_write(offset, data);
        self.note_use(offset, data.len());
        self.file.write(offset, data)
    }

    fn len(&self) -> Result<u64, BackendError> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.file.set_len(len)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.file.sync_data()
    }

    fn close(&self) -> Result<(), BackendError> {
        self.file.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.locks()?.try_lock_range(start, end)
    }

    fn try_lock_shared_range(
        &self,
        start: Bound<u64>,
        end: Bound<u64>,
    ) -> Result<bool, BackendError> {
        self.file.locks()?.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.locks()?.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.locks()?.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.locks()?.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.locks()?.query_lock_range(start, end)
    }
}
