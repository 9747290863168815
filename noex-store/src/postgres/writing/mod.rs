//! Fenced commits, and the locks that delay them.

mod bases;
pub(super) mod patches;
pub(super) mod history;
pub(super) mod history_check;
pub(super) mod auxiliary_writes;
pub(super) mod writes;
pub(super) mod locks;
pub(super) mod outside_insert;
