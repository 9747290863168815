//! Pure: `StartOrder`, which keeps the jobs of an owner in order while they wait for a limit.
//!
//! Derived IDs have no order, but under a limit, an owner's jobs should start in order. So if a
//! job's ID is lower than that of the owner's previous job, the job is due 1 ms after the previous
//! one, up to 5 s ahead. Jobs of other owners can overtake the end of such a burst.

use std::time::Duration;

use noex_gen_server::durable::JobId;

use crate::backend::StoredTime;

/// How far the time of a job can be ahead. That is enough for all jobs of one commit.
const LEAD_MAX: Duration = Duration::from_secs(5);

/// The time and the id of the last job. A queue sorts by both, and derived ids have no order.
#[derive(Debug)]
pub(crate) struct StartOrder {
    due: StoredTime,
    id: JobId,
}

impl StartOrder {
    pub(crate) const NONE: Self = Self {
        due: StoredTime::ZERO,
        id: JobId::from_bytes([0; 16]),
    };

    /// Returns the earliest time from `now` on with which the job `id` sorts after the last one.
    pub(crate) fn next_due(&mut self, id: JobId, now: StoredTime) -> StoredTime {
        if id < self.id {
            self.due = self.due + Duration::from_millis(1);
        }
        self.due = self.due.clamp(now, now + LEAD_MAX);
        self.id = id;
        self.due
    }
}
