//! `Image`: a temporary copy of the bytes of a running node's file, from which a backup reads.
//!
//! Copying and comparing rows is slow, and the node's file would grow all that time. So the bytes are
//! copied first, without a snapshot. A second pass, under a snapshot, only writes the blocks that have
//! changed. That takes as long as one sequential read of the file.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::ops::Bound::{Excluded, Included};
use std::path::Path;

use noex_core::id::Creation;
use redb::StorageBackend;
use twox_hash::XxHash3_128;

use super::checksums::{HEADER_SIZE, header_of_image};
use super::shared_file::SharedFile;
use super::{access, disk};

const BLOCK_SIZE: usize = 64 << 10;

pub(super) struct Image {
    /// It has no name, so it can't outlast the process.
    file: File,
    /// The hash of each block of `file`.
    hashes: Vec<u128>,
    /// The hash of a block that was never written.
    hash_of_zeros: u128,
}

impl Image {
    /// Runs the first pass, in the directory of `target`. Fails if that has no room for both the
    /// image and the backup.
    pub(super) fn begin(source: &File, target: &Path) -> io::Result<Self> {
        let extension = format!("noex-{:x}", Creation::random().bits());
        let path = target.with_added_extension(extension);
        let file = access::private().create_new(true).open(&path)?;
        fs::remove_file(&path)?;
        if let Some(from) = disk::space_of(source)
            && let Some(to) = disk::space_of(&file)
            && to.spare() < 2 * from.used
        {
            return Err(ErrorKind::StorageFull.into());
        }

        let mut image = Self {
            file,
            hashes: Vec::new(),
            hash_of_zeros: XxHash3_128::oneshot(&vec![0; BLOCK_SIZE]),
        };
        let length = source.metadata()?.len();
        image.update(length, |offset, block| read_block(source, offset, block))?;
        // Otherwise the writes of the second pass could wait for those of the first one.
        image.file.sync_data()?;
        Ok(image)
    }

    /// Runs the second pass, and returns a file with the latest commit. `source` must have an open
    /// snapshot, which also protects the pages of all later commits.
    pub(super) fn finish(mut self, source: &SharedFile) -> io::Result<File> {
        let mut header = [0; HEADER_SIZE];
        let start = Included(0);
        let end = Excluded(HEADER_SIZE as u64);
        source.lock_shared_range(start, end)?;
        let length = source.read(0, &mut header).and_then(|()| source.len());
        source.unlock_range(start, end)?;
        let length = length?;
        let header = header_of_image(&header).ok_or(ErrorKind::InvalidData)?;

        self.update(length, |offset, block| {
            source.with_file(|file| read_block(file, offset, block))
        })?;
        self.file.set_len(length)?;
        self.file.rewind()?;
        self.file.write_all(&header)?;
        Ok(self.file)
    }

    /// Writes the blocks up to `length` that differ from those of the source.
    fn update(
        &mut self,
        length: u64,
        read: impl Fn(u64, &mut [u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut block = vec![0; BLOCK_SIZE];
        for (index, offset) in (0..length).step_by(BLOCK_SIZE).enumerate() {
            if index == self.hashes.len() {
                self.hashes.push(self.hash_of_zeros);
            }
            read(offset, &mut block)?;
            let hash = XxHash3_128::oneshot(&block);
            if hash == self.hashes[index] {
                continue;
            }

            if disk::space_of(&self.file).is_some_and(disk::Space::is_low) {
                return Err(ErrorKind::StorageFull.into());
            }
            self.file.seek(SeekFrom::Start(offset))?;
            self.file.write_all(&block)?;
            self.hashes[index] = hash;
        }
        Ok(())
    }
}

/// Reads zeros after the end of the file, because the node can cut off unused pages at any time.
fn read_block(mut file: &File, offset: u64, block: &mut [u8]) -> io::Result<()> {
    file.seek(SeekFrom::Start(offset))?;
    let mut filled = 0;
    while filled < block.len() {
        match file.read(&mut block[filled..])? {
            0 => break,
            count => filled += count,
        }
    }
    block[filled..].fill(0);
    Ok(())
}
