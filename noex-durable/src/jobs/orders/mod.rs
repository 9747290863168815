//! Which of the waiting jobs is next.

mod pace;
mod oldest_first;
mod turn_rows;
mod key_lines;
mod by_key;

pub(crate) use turn_rows::is_turn_row;

pub(super) use by_key::{ByKey, Picked};
pub(super) use oldest_first::{Extent, Kind, OldestFirst, Share};
pub(super) use pace::Pace;
pub(super) use turn_rows::{Sought, all_turn_rows, only};
