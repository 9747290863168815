//! Pure: finds the members that are up, but that this node can't reach.
//!
//! Such a member stays up because other nodes hear from it. The findings are only reported to the
//! operator: they change neither votes nor placement.
//!
//! # Rules
//!
//! 1. **A path is broken once its dials have failed for a detection time**, and gossip shows that
//!    the member was alive after the first failure. A member that has crashed never was, however
//!    long its verdict takes. Gossip about one member is rare in a large cluster, so four detection
//!    times are enough without it.
//! 2. **A path is also broken if a session opens after two others have stalled.** Handshakes are
//!    small, so they pass a network that drops full-sized packets. A single stall has too many
//!    other causes, such as a firewall that has forgotten a connection.
//! 3. **So is a path on which a session opens after three in a row were reset**, over a detection
//!    time or more. A session counts as reset if it is lost within a detection time of opening.
//! 4. **A path has healed when a session opens.** After stalls or resets, the session must also
//!    last twice as long as it takes to notice a stall.
//! 5. **A failing path is dialled again even if no signal waits.** Otherwise the path to a member
//!    that is not a neighbour would only be checked by the next call.
//! 6. **If this node was paused, it restarts its count of failed dials.** Otherwise, the length of
//!    the pause would count as an outage of the path.

mod path_fault;
mod trouble;
mod path_monitor;
#[cfg(test)]
mod tests;

pub use path_fault::PathFault;
pub(crate) use path_monitor::{PathMonitor, PathOutput};
