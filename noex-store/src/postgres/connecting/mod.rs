//! Finding the primary, and staying connected to it.

pub(super) mod timeouts;
mod pooler;
mod prelude;
pub(super) mod hosts;
mod login_backoff;
pub(super) mod lineage;
mod lease_activity;
mod host_history;
pub(super) mod connection;
mod dialer;
mod conflict;
mod probe;
pub(super) mod database;
mod lock_queues;
pub(super) mod channel;
mod pool_limit;
pub(super) mod pool;
pub(super) mod primary;
pub(super) mod other_hosts;
mod standby_history;
mod standby_watch;
pub(super) mod hold;
pub(super) mod locate;
