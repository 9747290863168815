//! The rules that must hold in every run, one in each file.

mod invariant;
mod one_copy;
mod equal_registries;
mod no_needless_restarts;
mod larger_part_survives;
mod absence_bounded;
mod duplicates_bounded;
mod all;

pub use super::copies::{Copy, Span};
pub use all::all;
pub use invariant::{Conflict, Invariant, Record};
