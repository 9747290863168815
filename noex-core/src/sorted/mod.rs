//! A sorted map, a sorted set and a sort that are cheap to compile.
//!
//! The compiler generates over a hundred functions for each type of `BTreeMap`, and about 25 for
//! each call of `sort`. noex has hundreds of both. The items of this module behave like their
//! counterparts in std, and need a fraction of the code.
//!
//! The map and the set do not implement `Serialize` or `Hash` on purpose: whatever is
//! encoded, digested or part of a key uses std's types.
//!
//! noex iterates over its maps in the order of their keys, so that seeded runs can be repeated. The
//! entries are in a sorted vector that is cut into chunks of at most 128. An insertion or a removal
//! shifts the rest of one chunk, and now and then the list of chunks. That is about as fast as a
//! B-tree for small maps and for ascending keys. With many keys in random order, it takes up to
//! twice as long, and large entries make it slower.
//!
//! These keep std's types:
//!
//! - Public signatures, because programs depend on them.
//! - Timers, links and monitors, the registry's names, a supervisor's children and a lease's keys.
//!   They can have millions of entries, and change with each operation.
//! - A server's own timers, which can change twice for each message.
//! - Queued commits, and the keys that wait in a slot. Their entries are large, and change under a
//!   busy lock.
//!
//! A plain sorted vector takes quadratic time to fill. With a hash map, seeds would replay
//! differently, and keys from peers would need a keyed hasher.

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
