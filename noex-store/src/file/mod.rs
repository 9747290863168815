//! The store for a single node: a redb file that is read and written by a dedicated thread.

mod file_store;
mod locked_file;
mod staged_file;
mod tables;
mod migrations;

pub(crate) use file_store::FileStore;
