//! The auxiliary rows in the file: receipts, messages, logs, views, and the versions of deleted states.
//!
//! They share one table of byte strings, so that a compaction can copy them without knowing their
//! layout. The table is created with its first row.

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
