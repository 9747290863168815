//! The lease of a node, the requests that are made under it, and its claims on items and keys.

mod connection;
mod stored_time;
mod lease;
mod lease_watch;
mod stall;
mod write_queue;
mod set_aside;
mod batches;
mod blockers;
mod unsettled;
mod auxiliary_reads;
mod claim;
mod key_claim;
mod claim_wait;

pub use auxiliary_reads::LEAD_TIME;
pub use claim::Claim;
pub use connection::StoreStats;

pub(crate) use claim::{OUTBOX, OpenKey, ROSTER, StoredState, Taken, Until, reserved_key};
pub(crate) use connection::Connection;
pub(crate) use lease::{Lease, Writer};
