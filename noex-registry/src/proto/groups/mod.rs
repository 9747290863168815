//! Pure: the watchers of groups, and the values of their members.
//!
//! Groups share the state machine of names. A separate one would duplicate versions, gaps and
//! comparisons, and the end of a process would cause two floods. Watchers are notified right after
//! each change, so their first list and the later events are consistent.
//!
//! Only the node of a process knows how often it has joined a group. Otherwise a message would
//! reach it several times, and a peer could make the lists of other nodes as long as it likes.

pub(super) mod watchers;
mod values;
