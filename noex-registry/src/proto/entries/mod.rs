//! Pure: the entries of the registry, and the tables that store them.

pub(super) mod node_pid;
pub(super) mod entry;
pub(super) mod table;
pub(super) mod local_entries;
