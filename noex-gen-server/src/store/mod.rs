//! The client of a node's store, which keeps the states of [durable](crate::durable) servers.
//! `noex::store` has the documentation for users, and `docs/design/durable-state.md` explains the
//! design.
//!
//! A *lease* is the right of a node to write to the store. A *claim* in the store is the right of a
//! node to run an item or a key, and lasts at most as long as its lease.

pub mod backend;
pub mod auxiliary;
pub mod auxiliary_tables;
mod handle;
mod connection;
mod lease;
mod lease_watch;
mod stall;
mod write_queue;
mod batches;
mod unsettled;
mod auxiliary_reads;
mod message_scanner;
mod claim;
mod key_claim;
mod roster;
mod own_hosts;
mod partition;
mod side;
mod comparison;
mod subjects;
mod standing;
pub mod pages;
mod tables_check;
mod log;
mod view;
mod state_type;
mod check;
mod check_auxiliary;
mod refresh;
mod repair;
mod shown;
mod backlog;
mod parked;
mod message_ref;
mod parked_pages;
mod details;

pub use auxiliary_reads::LEAD_TIME;
pub use backend::StateInfo;
pub use backlog::Backlog;
pub use check::{CheckReport, FailedState};
pub use claim::Claim;
pub use connection::StoreStats;
pub use details::Details;
pub use handle::{Store, StoreError, encode_key};
pub use lease::is_lease_lost;
pub use log::{Follow, Groups, HasLog, Log, LogError};
pub use message_ref::MessageRef;
pub use message_scanner::MessageScanner;
pub use parked::{MessageSource, ParkedMessage, ServerId};
pub use parked_pages::ParkedPages;
pub use refresh::RefreshReport;
pub use repair::{Repair, StateKey};
pub use roster::ClusterName;
pub use shown::Shown;
pub use state_type::StateType;
pub use subjects::States;
pub use view::HasView;

pub(crate) use claim::OpenKey;
pub(crate) use comparison::WRONG_STORE;
pub(crate) use lease::{Lease, Writer};
pub(crate) use log::{News, group_of};
pub(crate) use standing::Refusal;
pub(crate) use subjects::Subject;
pub(crate) use view::{Replaced, view_of};
