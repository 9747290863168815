//! The parts of durability that depend on the server's type. Everything else is behind two traits,
//! which `noex-durable` implements.
//!
//! ```text
//!   start ──► Durability ──► Keeper ◄── the loop, before and after each handler
//!             of the node    of one  ◄── the methods of Context
//!                            server
//! ```
//!
//! The public types here are those that a method of [`Context`](crate::Context) takes or returns.
//!
//! This crate keeps the inherent methods of `Context` and the types that they return, the encodings
//! that need the type of the server, and the caller's side of a call with an ID. With extension
//! traits for `Context`, programs that do not import the prelude would not compile.

mod durability;
mod keeper;
mod location;
mod parameters;
mod server_type;
pub(crate) mod default_protocol;
mod start;
mod new_server;
mod waiting_calls;
mod stand_in;
mod context;
mod held_cast;
mod plain_casts;
mod delivery;
mod every;
mod rate;
mod job_id;
mod new_job;
mod cast_digest;
mod stored_cast;
mod stored_series;
mod wake_up;
mod active_servers;
mod log;
mod view;
mod store_error;

pub use active_servers::{ActiveServers, IdleEarly, OwnWork};
pub use cast_digest::CastDigest;
pub use context::Alarm;
pub use delivery::{Delivery, Due, Durable, Recipient, encode_message};
pub use durability::{BoxFuture, Durability, Opened, Registration, StartingServer};
pub use durability::{has_held_casts, install, store_time};
pub use every::{Every, EveryError};
pub use job_id::{JOB_QUEUES, JobId, JobOptions, Per};
pub use keeper::{Change, CommitMark, Keeper, NOT_READ_ONLY, Prompted};
pub use location::{Destination, EntitySlot, Home, StateLocation, WakeUp};
pub use log::{Follow, HasLog, Log, LogError, LogFeed, LogPage, LogPosition, LogSource};
pub use new_job::{HasJobs, NewJob};
pub use parameters::{Parameter, Parameters};
pub use rate::Rate;
pub use server_type::{
    LoadState, ServerType, entry_check, format_of, has_casts, has_history, has_view, is_durable,
    load_state, server_type_of,
};
pub use store_error::StoreError;
pub use stored_cast::{
    NOT_DECODED, VALUE_BYTES_MAX, check_cast, decode_stored, encode_stored, stored_cast_of,
    trace_of,
};
pub use stored_cast::{encode_if_exists, has_if_exists};
pub use stored_series::schedule_of;
pub use view::{HasView, View};
pub use waiting_calls::{Demand, WaitingCalls};
pub use wake_up::{WokenUp, is_wake_up, wake_up};

pub use crate::calls::enveloped::{Absent, Answer, Origin, OutsideCauses, RequestId};
pub use start::UNCONFIRMED;

pub(crate) use held_cast::hold_cast;
pub(crate) use new_server::{BeforeLoop, erase_args};
pub(crate) use start::{serve_named, start_entity};
pub(crate) use view::view_of;
