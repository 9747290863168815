//! Pure: `StartOrder`, which keeps the jobs of an owner in order while they wait for a limit. Times
//! are in milliseconds since 1970.

use noex_gen_server::durable::JobId;

/// How far the time of a job can be ahead. That is enough for all jobs of one commit.
const LEAD_MAX: u64 = 5_000;

/// The time and the id of the last job. A queue sorts by both, and derived ids have no order.
#[derive(Debug)]
pub(crate) struct StartOrder {
    due: u64,
    id: JobId,
}

impl StartOrder {
    pub(crate) const NONE: Self = Self {
        due: 0,
        id: JobId::from_bytes([0; 16]),
    };

    /// Returns the earliest time from `now` on with which the job `id` sorts after the last one.
    pub(crate) fn next_due(&mut self, id: JobId, now: u64) -> u64 {
        if id < self.id {
            self.due += 1;
        }
        self.due = self.due.clamp(now, now.saturating_add(LEAD_MAX));
        self.id = id;
        self.due
    }
}
