//! Describes values for people, in errors and in logs.

pub(super) mod path;
pub(super) mod redaction;
pub(super) mod text;
