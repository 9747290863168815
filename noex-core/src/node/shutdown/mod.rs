//! How a node stops its processes, and how long it waits for them.

mod clock;
pub(super) mod watch;
mod progress;
mod standstill;
mod hung_servers;
mod remote_stops;
mod entity_progress;
mod overdue_kills;
mod sequence;
mod stop_order;
pub(super) mod hang_watch;
mod hangs;
mod orphans;
pub(super) mod leftovers;
