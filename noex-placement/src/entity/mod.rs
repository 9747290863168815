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
//! A slot moves at once, with a list of its keys. These become *residents* of their old node, and
//! follow one by one, each with its state and its mailbox.
//!
//! Almost nothing here is generic. A table knows the type of its entities as a `Kind`, and their
//! processes as trait objects. Only an `EntityRef` turns a process back into a typed one.

mod entity_type;
mod kind;
mod key;
mod entity_ref;
mod names;
mod table;
mod processes;
mod slot;
mod phase;
mod entities;
mod starting;
mod life;
mod failures;
mod host;
mod slots;
mod moving;
mod departure;
mod leaving;
mod arriving;
mod due_work;
mod alarm_pacer;
mod wake_ups;
mod unhosted;
mod renamed;
mod job;
mod job_call;
mod job_queues;
mod job_conflicts;

pub use entity_ref::EntityRef;
pub use entity_type::Entity;
pub use host::Host;
pub use job::Job;
#[doc(hidden)]
pub use job_call::{JobCall, JobResult, job_function};
pub use key::AsKey;
#[doc(hidden)]
pub use slots::PlacedSlots;
