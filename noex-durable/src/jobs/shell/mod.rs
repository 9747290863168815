//! The task that performs what a queue decides.

mod job_queue;
mod queue_rows;
mod places;
mod vacating;
mod residence;
mod residences;
mod last_steps;

pub use job_queue::{JobQueue, Jobs};
pub use last_steps::attempts_ended;
pub use residences::Residences;
pub use vacating::{Urgency, VACATE_TIME, Vacate};

pub(crate) use queue_rows::Activities;
