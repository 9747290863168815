//! The byte layouts that Rust and SQL share, and patches.

pub(super) mod layouts;
pub(super) mod patch;
