//! What a node keeps: its latest report, and a day of history.

pub(super) mod history;
pub(super) mod timeline;
pub(super) mod job_history;
mod node_recording;
mod inventory;

pub(crate) use node_recording::{Inventory, Recording};
