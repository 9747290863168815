//! The store for a single node: a redb file that a dedicated thread owns.

mod file_store;
mod owner;
mod locked_file;
mod full_disk;
mod staged_file;
mod verified_file;
mod checksums;
mod used_pages;
mod tables;
mod view;
mod auxiliary;
mod retiring;
mod migrations;
mod compactor;
mod estimate;
mod compaction;
mod access;
pub(crate) mod disk;
mod snapshot;
mod shared_file;
mod image;

pub(crate) use file_store::FileStore;
pub(crate) use snapshot::{Snapshot, Verify};
