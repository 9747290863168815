//! Health checks, metrics, and a view into running nodes.
//!
//! This crate is part of `noex`. Programs depend on `noex`, not on this crate.
//!
//! An [`Observer`] does four things for its node:
//!
//! - It answers queries about processes, supervisors, names, sessions and events, including queries
//!   from other nodes.
//! - It detects problems, such as slow handlers and growing mailboxes, and reports them as
//!   [`Event`]s.
//! - It serves `/livez`, `/readyz` and `/metrics`.
//! - It keeps a day of history, and serves a dashboard for the whole cluster.
//!
//! A node without an observer does none of this work.
//!
//! This crate may depend on, and read from, all crates that make up a node. It is independent of
//! the store backends, and only `noex` depends on it.

mod observer;
mod processes;
mod supervisors;
mod query;
mod state;
mod liveness;
mod failures;
mod work;
mod trouble;
mod watch;
mod backlog;
mod last_events;
mod witness;
mod own_server;
mod exposition;
mod metrics;
mod http;
mod dashboard;

pub use dashboard::{Token, TokenError, name_program};
pub use http::{AddressError, parse_address, trace_request, trace_trusted_request};
pub use noex_core::{
    Event, EventKind, TraceContext, TraceParent, TraceParentError, set_trace_propagator,
};
pub use observer::{NodeView, Observer};
pub use processes::{Page, ProcessDetail, ProcessRow, SortBy};
pub use state::Session;
pub use supervisors::TreeRow;
