//! The space of a file and of its disk, and the other processes that read the file.

use std::fs::File;
use std::ops::Bound::{Included, Unbounded};

use redb::StorageBackend;
use redb::backends::FileBackend;

pub(crate) use system::{are_on_one_disk, punch_hole, space_of};

/// The largest reserve. A small disk has a smaller one.
const RESERVE_MAX: u64 = 16 << 20;

/// A reader of redb locks one of the bytes from here on, for as long as its transaction is open.
const TRANSACTION_LOCKS: u64 = (1 << 62) + 1_024;

/// The space of a file and of its disk, in bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Space {
    /// What the file takes. Its length can be twice as much, because the file is sparse.
    pub(crate) used: u64,
    pub(crate) free: u64,
    /// The size of the disk.
    total: u64,
}

impl Space {
    /// Returns the free space that readers, copies and compactions leave to the commits.
    pub(crate) fn reserve(self) -> u64 {
        (self.total / 16).min(RESERVE_MAX)
    }

    /// Returns the free space beyond the reserve.
    pub(crate) fn spare(self) -> u64 {
        self.free.saturating_sub(self.reserve())
    }

    pub(crate) fn is_low(self) -> bool {
        self.spare() == 0
    }
}

/// Returns `true` if a reader other than the owner of `file` may have a snapshot of it.
pub(super) fn has_reader(file: &File) -> bool {
    // Only Linux shares the file.
    if !cfg!(target_os = "linux") {
        return false;
    }
    let Ok(file) = file.try_clone() else {
        return true;
    };
    match FileBackend::new(file).query_lock_range(Included(TRANSACTION_LOCKS), Unbounded) {
        Ok(is_locked) => is_locked,
        Err(error) => !matches!(error, redb::BackendError::Unsupported),
    }
}

/// Formats a size for an error message.
pub(crate) fn megabytes(bytes: u64) -> String {
    format!("{:.1} MB", bytes as f64 / 1e6)
}

#[cfg(unix)]
mod system {
    use std::fs::{self, File};
    use std::io;
    use std::ops::Range;
    use std::os::unix::fs::MetadataExt;
    use std::path::Path;

    use super::Space;

    /// Returns `None` if the file system does not report its space.
    pub(crate) fn space_of(file: &File) -> Option<Space> {
        let disk = rustix::fs::fstatvfs(file).ok()?;
        if disk.f_blocks == 0 {
            return None;
        }
        Some(Space {
            used: file.metadata().ok()?.blocks() * 512,
            free: disk.f_bavail.saturating_mul(disk.f_frsize),
            total: disk.f_blocks.saturating_mul(disk.f_frsize),
        })
    }

    pub(crate) fn are_on_one_disk(first: &Path, second: &Path) -> bool {
        match (fs::metadata(first), fs::metadata(second)) {
            (Ok(first), Ok(second)) => first.dev() == second.dev(),
            _ => false,
        }
    }

    /// Returns the blocks of these bytes to the file system. They read as zeros afterwards.
    #[cfg(target_os = "linux")]
    pub(crate) fn punch_hole(file: &File, bytes: Range<u64>) -> io::Result<()> {
        use rustix::fs::{FallocateFlags, fallocate};

        let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        Ok(fallocate(
            file,
            flags,
            bytes.start,
            bytes.end - bytes.start,
        )?)
    }

    #[cfg(not(target_os = "linux"))]
    pub(crate) fn punch_hole(_file: &File, _bytes: Range<u64>) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

#[cfg(not(unix))]
mod system {
    use std::fs::File;
    use std::io;
    use std::ops::Range;
    use std::path::Path;

    use super::Space;

    pub(crate) fn space_of(_file: &File) -> Option<Space> {
        None
    }

    pub(crate) fn are_on_one_disk(_first: &Path, _second: &Path) -> bool {
        false
    }

    pub(crate) fn punch_hole(_file: &File, _bytes: Range<u64>) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
