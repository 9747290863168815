//! The reads of states and auxiliary rows.

pub(super) mod reads;
pub(super) mod cursors;
pub(super) mod auxiliary_client;
pub(super) mod start_reads;
pub(super) mod due_rows;
mod ready_messages;
pub(super) mod sweep;
pub(super) mod backlog;
