//! The record of a running server: what its last commit has stored, and what its next one will.
//!
//! `RecordState` decides, and `Record` is its shell. `opening` creates a record.

mod state;
mod last_row;
mod alarm;
mod progress;
mod unconfirmed_casts;
mod collected;
mod history;
mod record;
mod calls;
mod callers;
mod post;
mod own_jobs;
mod birth;
mod explored;
mod waiters;
mod shared;
mod names;
mod opening;
mod history_start;
mod later_fields;
mod newer_format;

pub use newer_format::{NewerFormat, UndecodedState};
pub use progress::{DueWork, WorkStatus};
pub use waiters::MakeRoom;

pub(crate) use shared::Records;

use record::Record;
use state::Remains;
