//! The tools of operators. They work on what is stored, and start no server.

mod state_type;
mod check;
mod check_auxiliary;
mod check_jobs;
mod refresh;
mod repair;
mod shown;
mod backlog;
mod parked;
mod message_ref;
mod key_pattern;
mod message_filter;
mod selection;
mod picked;
mod job_search;
mod job_info;
mod waiting;
mod details;

pub use backlog::Backlog;
pub use check::{CheckReport, FailedState};
pub use check_jobs::JobsReport;
pub use details::Details;
pub use job_info::{JobInfo, steps_of};
pub use key_pattern::KeyPattern;
pub use message_filter::MessageFilter;
pub use message_ref::MessageRef;
pub use parked::ParkedMessage;
pub use refresh::RefreshReport;
pub use repair::Repair;
pub use selection::{SelectedPages, Selection, Tally};
pub use shown::Shown;
pub use state_type::StateType;
pub use waiting::{MessageStatus, WaitingMessage};
