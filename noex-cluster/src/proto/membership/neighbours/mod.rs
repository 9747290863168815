//! Pure: the neighbours of this node. Its watchers receive its heartbeats, and its subjects send
//! their heartbeats to it.
//!
//! # Rules
//!
//! 1. **All nodes compute the watchers in the same way**, from the members that are up
//!    (`rings.rs`). So no message is needed to agree on them, and their number does not grow with
//!    the cluster.
//! 2. **Changes are collected for a moment before the neighbours are recomputed**, because each new
//!    neighbour costs a handshake. While the member table is so small that all nodes are
//!    neighbours, there is no wait.
//! 3. **A member that went down stays on the rings while votes are kept.** It is no longer a
//!    neighbour, but a suspicion still lists it as a watcher. Otherwise the verdict would wait
//!    for the watchers that replace it, which have only just started their time-outs.
//! 4. **At most two nodes search for each lost member**, the next ones on the first two rings. So
//!    the cost of the search does not depend on the size of the cluster.

mod rings;
mod neighbour_table;
#[cfg(test)]
mod tests;

pub(super) use neighbour_table::{NeighbourTable, NewNeighbours};
