//! How a node stops its processes, and how long it waits for them.

mod sequence;
mod stop_order;
pub(super) mod hang_watch;
mod hangs;
mod orphans;
pub(super) mod leftovers;
