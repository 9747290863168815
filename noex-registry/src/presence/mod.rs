//! Presence: members of groups that have a value, and streams of their changes.
//!
//! ```text
//!   Presence ─► the member's entry ══ deltas ══► Roster of the group ─► each PresenceWatcher
//! ```

mod member;
mod watcher;
mod error;
mod roster;

pub use error::PresenceError;
pub use member::Presence;
pub use watcher::PresenceWatcher;

pub(crate) use roster::Roster;
