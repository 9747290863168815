//! Reads and follows the logs of durable servers, on any node with the store.
//!
//! ```text
//!   Record ── after the commit ──► News ──► the group of the log ──► Feeds ──► Follow, Follow, …
//!   store  ◄── the pages that followers lack, and each second the ends of all logs ──┘
//! ```
//!
//! Followers go by the numbers of the entries, so a message may be lost, late or repeated.

mod reader;
mod followers;
mod feeds;
mod feed;
mod news;

pub(crate) use followers::Followers;
pub(crate) use news::{News, STORE_SERVER, group_of};
pub(crate) use reader::StoredLog;
