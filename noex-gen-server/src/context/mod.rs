//! The `Context` of a server, and the work that a server schedules for itself with it.

pub(crate) mod server_context;
mod timers;
pub(crate) mod key;
pub(crate) mod pending_work;
pub(crate) mod origin;
pub(crate) mod move_wait;
pub(crate) mod mailbox_scan;
pub(crate) mod moving_timers;
mod idle_delay;
mod hints;
