//! Entities: a server for each key, started on first use on some node of the cluster.
//!
//! ```text
//!   Room::of(key) ── hash ──► slot ── claim in the registry ──► node ── table ──► process
//! ```
//!
//! The keys of an entity type are divided among 1,024 *slots*. The slots are spread over the nodes
//! that *host* the type, in the same way as the children of a distributed supervisor. Each node
//! that hosts or calls the type has a *table*, which records the node of each slot and the keys
//! that are on this node. The table's courier delivers messages to the right node.
//!
//! Each directory only imports from earlier ones. Only `api/` is generic. A table represents its
//! entity type as a `Kind`, and the entities' processes as trait objects. Only an `EntityRef`
//! restores a process's concrete type.

mod address;
mod table;
mod moves;
mod due_work;
mod jobs;
mod api;

pub use address::AsKey;
pub use api::{Draft, Entity, EntityRef, Host, Job, Piece};
#[doc(hidden)]
pub use api::{JobCall, JobResult, job_function};
#[doc(hidden)]
pub use moves::PlacedSlots;
