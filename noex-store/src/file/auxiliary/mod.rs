//! The auxiliary rows in the file: receipts, messages, logs, views, and the versions of deleted states.
//!
//! They share one table of byte strings, so that a compaction can copy them without knowing their
//! layout. The table is created with its first row.
//!
//! redb reuses no page while a snapshot is open, so the node's reads must be short. Deleted
//! versions, receipts and distant timers are in sections that scans don't pass, or skip with one
//! seek for each slot. Counting a backlog, listing parked messages and correcting times must pass
//! many rows, and take a new snapshot every 4,096 rows. So the count of a larger backlog is not of
//! one moment.

mod layout;
mod sections;
mod queries;
mod backlog;
mod searches;
mod editor;
mod queues;
mod reindexing;
mod rewinding;
mod export;
mod retiring;
mod client;
mod readers;

pub(super) use client::Client;
pub(super) use editor::{Editor, STEP_BYTES};
pub(super) use layout::{Fields, verified};
pub(super) use queries::AuxiliaryView;
pub(super) use readers::{Gate, Readers};
pub(super) use sections::AUXILIARY;
