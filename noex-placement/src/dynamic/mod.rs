//! The list of the children of a dynamic supervisor. `docs/design/dynamic-distributed-children.md`
//! has the rules, and `children/listed.rs` runs the listed children.
//!
//! ```text
//!   DynamicChildren ── edits ──► Coordinator ── pages ──► store
//!                                  │     ▲
//!                          changes ▼     │ notes
//!                             Replica ─► host          (on each node that runs children)
//! ```

mod names;
mod page;
mod list;
mod suspicion;
mod message;
mod info;
mod stored_list;
mod trust;
mod replica;
mod followers;
mod coordinator;
mod notes;
mod permission;
mod operation;
mod client;

#[cfg(test)]
mod tests;

pub use client::DynamicChildren;
pub use info::{DynamicChildInfo, DynamicChildState, delayed_children, dynamic_supervisors};

pub(crate) use coordinator::Coordinator;
pub(crate) use message::{Failed, LocalState, Note, Question, Subject};
pub(crate) use names::{helper_name, item_of};
pub(crate) use notes::Notes;
pub(crate) use page::{ChildId, Entry};
pub(crate) use permission::Permission;
pub(crate) use replica::{Replica, Update};
pub(crate) use stored_list::states_of;
pub(crate) use suspicion::{PROBATION_TIME, Suspicion};
