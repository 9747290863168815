//! Pure: cluster membership. It decides which nodes are up, and which have a session with this one.
//!
//! Each node sends heartbeats to a few others, its *watchers*, and is their *subject*. The
//! setting `observers` is their number. Watchers and subjects are its *neighbours*.
//!
//! If the heartbeats stop, the watchers vote against the node. Votes are gossiped, and every node
//! counts them to reach its own *verdict* that the member is down. A suspect refutes the votes by
//! raising its *incarnation*. A *life* is one run of a node, and is identified by its `Creation`.
//!
//! # Parts
//!
//! Each part is a folder. Its `mod.rs` lists its rules with their reasons.
//!
//! | part | answers | returns to the machine |
//! |---|---|---|
//! | [`members`] | Which members are up, and what were users told? | |
//! | [`sessions`] | Which sessions are open, and when does one end? | `Ending` |
//! | [`neighbours`] | Which members watch each other? | `NewNeighbours` |
//! | [`admission`] | Which node may have a session? | `Refusal` |
//! | [`dialling`] | When is a node dialled? | `Evidence` |
//! | [`gossip`] | How do updates spread, and which ones count? | `Change` |
//! | [`detector`] | Why is a member suspected, and when is it down? | `Request` |
//!
//! ```text
//!             Input ──▶ Machine ──▶ Output
//!                          │ calls a part, and passes its result on to the others
//!     ┌────────────┬───────┴────┬───────────┐
//! admission     dialling     gossip     detector     do not import each other
//!     └────────────┴───────┬────┴───────────┘
//!                          ▼ read only
//!        Tables: members, sessions, neighbours
//! ```
//!
//! A part changes only its own state. It writes outputs and updates to gossip into the `Context`,
//! and returns everything else. So all effects of one part on another are in `machine.rs`.
//!
//! `docs/protocol.md` specifies the protocol, and `docs/design/membership-rings.md` compares it
//! with the alternatives.

mod status;
mod message;
mod output;
mod input;
mod injected_fault;
mod rules;
mod context;
mod members;
mod sessions;
mod neighbours;
mod tables;
mod admission;
mod dialling;
mod gossip;
mod detector;
mod machine;
#[cfg(test)]
mod fixtures;
#[cfg(test)]
mod tests;

pub use injected_fault::InjectedFault;
pub use input::{DialFailure, Input, Stream, Via};
pub use machine::Machine;
pub use members::OwnIdentity;
pub use message::{
    Cause, Digest, Life, MemberIdentity, MemberRecord, MemberState, Message, NodeStats, Report,
    Update, Vote,
};
pub use output::{DialId, Endpoint, Notice, Output, SessionId};
pub use rules::{OBSERVERS, Rules};
pub use status::Status;

pub(crate) use admission::HANDSHAKE_TIMEOUT;
