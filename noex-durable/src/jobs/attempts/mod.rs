//! One run of the function of a job, and its steps.

mod attempt;
mod steps;
mod step_id;
mod blocking;

pub use attempt::Attempt;
pub use step_id::StepId;

pub(super) use attempt::Event;
