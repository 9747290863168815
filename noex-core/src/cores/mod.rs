//! Types that keep the threads of a node from writing to the same cache lines.
//!
//! The five sharded maps of a node take 320 KiB with two workers, and 640 KiB with more. Maps with
//! deferred reclamation don't fit, because they would free a process, and with it a node, at an
//! unknown later time.
//!
//! `docs/design/cores.md` says where they are used, and why.

mod padded;
mod sharding;
mod per_thread;

pub use padded::Padded;
pub use per_thread::{PerThread, ThreadIndex};
pub use sharding::Sharding;
