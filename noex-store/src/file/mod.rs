//! The store for a single node: a redb file that is read and written by a dedicated thread.

mod file_store;
mod locked_file;
mod staged_file;
mod tables;
mod view;
mod migrations;
mod compactor;
mod compaction;
mod access;
mod snapshot;

pub(crate) use file_store::FileStore;
pub(crate) use snapshot::Snapshot;
