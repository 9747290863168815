//! Entities: a server for each key, started on first use on some node of the cluster.
//!
//! ```text
//!   Room::of(key) ── hash ──► slot ── claim in the registry ──► node ── table ──► process
//! ```
//!
//! The keys of an entity type are divided among 1,024 *slots*. The slots are spread over the nodes
//! that *host* the type, in the same way as the children of a distributed supervisor. Each node
//! that hosts or calls the type has a *table*, which records the node of each slot and the keys
//! that are on this node. Its courier brings the messages there.
//!
//! Each folder imports only from those before it. Only `api/` is generic. A table knows the type of
//! its entities as a `Kind`, and their processes as trait objects. Only an `EntityRef` turns a
//! process back into a typed one.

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
