//! The interface that a store backend implements. `noex-store` uses nothing else from this crate.
//! This module is not part of the public API.
//!
//! A store keeps a [`Row`] for each state and each claim, and the [`auxiliary`] rows that a
//! [`Commit`] writes together with a state. A backend only executes requests. It is not responsible
//! for batching, retries or lease expiry.
//!
//! Only this module and the stores know the bytes of a lane and the number in a `due`. Other code
//! sees a [`RowKind`], an opaque [`RowLane`], and what the `due` means.

pub mod layouts;
mod numbers;
mod interface;
mod location;
mod extra_connections;
pub mod auxiliary;
mod last_run;
mod lane;
mod job_lane;
mod queue_lanes;
mod row_kind;
mod message_number;
mod next_attempt;
mod trial_mark;
mod receiver_slot;
mod remnant;
mod origin;
mod seed;
mod start_read;
pub mod auxiliary_tables;
pub mod message_page;
pub mod pages;
mod shape_rows;
mod replacing;
mod pace;
mod usage;
pub mod hosting;
mod json;
mod written_key;
mod message_ref;

pub use extra_connections::{Acquiring, ExtraConnection, ExtraConnections};
pub use interface::{
    Answer, Backend, BackendError, Beat, Blocker, Commit, DYNAMIC_CHILDREN, DueRows, Insert, Key,
    NO_LEASE, Outcome, Replacement, Row, Scan, StateInfo, StoredRow, encode_key, is_state,
};
pub use job_lane::Stage;
pub use json::json_of;
pub use lane::RowLane;
pub use location::Location;
pub use message_ref::MessageRef;
pub use noex_gen_server::StoreError;
pub use numbers::{LeaseId, StoredTime, Version};
pub use origin::Origin;
pub use pace::{Answered, Pace};
pub use row_kind::{RowKind, stored};
pub use shape_rows::shape_keys;
pub use start_read::{StartRead, StartRows};
pub use usage::{Content, Usage};

pub(crate) use interface::CLAIMS;
pub(crate) use lane::{Source, timer_id};
pub(crate) use last_run::{last_run_in, with_last_run};
pub(crate) use numbers::ceil_millis;
pub(crate) use queue_lanes::KeyHash;
pub(crate) use replacing::{Replaced, read_row, replace_all};
pub(crate) use row_kind::JobState;
pub(crate) use seed::Seed;
pub(crate) use trial_mark::with_trial_mark;
pub(crate) use written_key::{Arrays, Forms, WrittenKey, bytes_of, with_uuid};
