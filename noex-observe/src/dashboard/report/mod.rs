//! What a node reports about itself. These types are sent between nodes and to clients.

pub(super) mod time;
pub(super) mod names;
pub(super) mod address;
pub(super) mod problem;
pub(super) mod finding;
pub(super) mod standing;
pub(super) mod overload;
pub(super) mod census;
pub(super) mod events;
pub(super) mod branch;
pub(super) mod placement;
pub(super) mod members;
pub(super) mod calls;
pub(super) mod versions;
pub(super) mod briefs;
mod node_report;

pub(super) use node_report::{Connection, Report, View};
