//! Pure: how nodes exchange their entries, from the initial synchronisation until a node stops.

pub(super) mod message;
pub(super) mod message_budget;
pub(super) mod versions;
pub(super) mod neighbours;
pub(super) mod origins;
pub(super) mod confirmations;
pub(super) mod sync_progress;
pub(super) mod sending;
mod exchange;
mod initial_sync;
mod draining;
