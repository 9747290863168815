//! A sorted map, a sorted set and a sort that are cheap to compile.
//!
//! The compiler generates over a hundred functions for each type of `BTreeMap`, and about 25 for
//! each call of `sort`. noex has hundreds of both. The items of this module behave like their
//! counterparts in std, and need a fraction of the code. `docs/design/builds.md` says where each
//! kind is used.
//!
//! The map and the set do not implement `Serialize` or `Hash` on purpose: whatever is
//! encoded, digested or part of a key uses std's types.

mod layout;
mod chunks;
mod map;
mod entry;
mod iter;
mod set;
mod sort;
#[cfg(test)]
#[cfg(not(noex_loom))]
mod tests;

pub use entry::{Entry, OccupiedEntry, VacantEntry};
pub use iter::{IntoIter, IntoKeys, Iter, IterMut, Keys, Values, ValuesMut};
pub use map::SortedMap;
pub use set::SortedSet;
pub use sort::{inserted, sort, sort_by, sort_by_key};
