//! Publishing: one copy of a value for each node that wants it, which the readers there share.
//!
//! ```text
//!   publish ─► Peers ─► Outbox ══ batches ══► Inbox ─► Topic ─► each Listener
//!      │                  ▲                     │
//!      │                  ╚═════ answers ═══════╝
//!      └─► the Topic of this node
//! ```
//!
//! The *relay* of a node has an *outbox* for each other node, which all groups share. It keeps each
//! value there until that node has answered or is down.
//!
//! Names of groups hash into 4,096 *buckets*. A node joins the hidden group of a bucket for its
//! first listener, and leaves a minute after the last one. So a node with listeners in thousands of
//! groups also gets values that none of them wants.
//!
//! A *gap*, the notice that values were missed, travels through the outbox in place of those
//! values, and reaches all groups of its bucket. A node queues one when it learns of a new listener
//! to a bucket that it has published to. A value also becomes a gap if the commit of its durable
//! handler is not confirmed.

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
mod counter;

#[cfg(test)]
mod tests;

pub use listener::{Listener, Missed};
pub use stats::PublishingStats;

pub(crate) use relay::Relay;
pub(crate) use topics::ANNOUNCE_TIMEOUT;
