//! The log of a durable server, with the type of its entries.

mod has_log;
mod appending;
mod source;
mod reader;
mod follow;

pub use follow::Follow;
pub use has_log::HasLog;
pub use reader::{Log, LogError};
pub use source::{LogFeed, LogPage, LogPosition, LogSource};
