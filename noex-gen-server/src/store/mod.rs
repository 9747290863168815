//! The store of a node, which keeps the states of durable servers. `noex::store` has the
//! documentation for users, and `docs/design/durable-state.md` explains the design.
//!
//! ```text
//!   server ──► Record ──► Claim ──► Lease ──► Backend
//!              its row    its slot  its node  a file, or PostgreSQL
//!                         or name
//! ```
//!
//! Each of these keeps the next one alive, and a queued write keeps its record alive. So a key is
//! only loaded again, and a claim is only released, after all earlier writes have an outcome.

pub mod backend;
mod handle;
mod connection;
mod lease;
mod lease_watch;
mod stall;
mod write_queue;
mod claim;
mod roster;
mod comparison;
mod subjects;
mod standing;
mod record;
mod server;
mod stand_in;
mod held_cast;

pub use backend::StateInfo;
pub use claim::Claim;
pub use connection::StoreStats;
pub use handle::{Store, StoreError, encode_key};
pub use lease::is_lease_lost;
pub use record::{NewerFormat, Place};
pub use roster::ClusterName;
pub use server::{Alarm, format_of, is_durable};
pub use subjects::States;

pub(crate) use held_cast::{hold_cast, report_dropped};
pub(crate) use record::{AlarmTimer, Record};
pub(crate) use server::{serve_named, start};
