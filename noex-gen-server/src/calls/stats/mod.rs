//! Counts the calls of this program by server type and message, and times some of them.
//!
//! The caller does the counting, so durations include the time in queues and on the network, and
//! calls that never reach a server are counted too. Nothing is counted before [`enable`] is called.
//!
//! The counters of calls are in a static table with 1,024 entries. The compiler computes the index
//! from the server's type and the variant of the message. The first 32 calls of each second are
//! timed, then every second one, then every fourth one, and so on. Each sample has the weight of
//! the calls that it stands for.

mod counters;
mod meter;
mod variant_name;

pub use counters::{CallStats, DURATION_BOUNDS, enable, read, restart_sampling};

pub(crate) use meter::{Meter, Named, count_refused_cast, variant_key};
pub(crate) use variant_name::{UNNAMED, variant_name};
