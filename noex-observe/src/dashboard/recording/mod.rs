//! What a node keeps: its latest report, a day of history, and its neighbours' last reports.

pub(super) mod history;
pub(super) mod timeline;
pub(super) mod job_history;
pub(super) mod copies;
mod node_recording;
mod inventory;

pub(crate) use node_recording::{Inventory, Recording};
