//! Publishing: one copy of a value for each node that wants it, which the readers there share.
//!
//! ```text
//!   publish ─► Peers ─► Outbox ══ batches ══► Inbox ─► Topic ─► each Listener
//!      │                  ▲                     │
//!      │                  ╚═════ answers ═══════╝
//!      └─► the Topic of this node
//! ```
//!
//! `docs/design/publishing.md` has the rules and their reasons.

mod publish;
mod listener;
mod relay;
mod stats;

mod bucket;
mod message;
mod limits;
mod outbox;
mod inbox;
mod peers;
mod local_buckets;

mod topics;
mod topic_index;
mod topic;
mod backlogs;
mod shared_value;
mod copies;

#[cfg(test)]
mod tests;

pub use listener::{Listener, Missed};
pub use stats::PublishingStats;

pub(crate) use relay::Relay;
pub(crate) use topics::ANNOUNCE_TIMEOUT;
