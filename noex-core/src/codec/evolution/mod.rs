//! Reads messages and states that another version of the program has written.

pub(super) mod arguments;
mod dropped_arguments;
pub(super) mod repair;
pub(super) mod partners;
pub(super) mod merge;
pub(super) mod carried;
