//! Places the queues of the jobs of an entity type on its hosts.

mod conflicts;
mod queues;

pub(super) use queues::start_queues;
