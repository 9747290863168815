//! The store of one node: a redb file, which a thread of its own reads and writes.

mod file_store;
mod locked_file;
mod staged_file;
mod tables;

pub(crate) use file_store::FileStore;
