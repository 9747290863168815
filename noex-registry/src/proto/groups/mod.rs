//! Pure: the watchers of groups, and the values of their members.

pub(super) mod watchers;
mod values;
