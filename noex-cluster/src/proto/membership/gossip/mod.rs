//! Pure: gossip. [`Gossiper`] spreads updates, and [`Merger`] decides what a received statement
//! about a member changes.
//!
//! # Rules for sending
//!
//! 1. **An update is forwarded to all neighbours if it was new**, except to its source. So it
//!    reaches every node in a few hops, and the flood ends by itself.
//! 2. **The first update is sent at once, and later ones in batches.** A single failure spreads
//!    without delay, and many failures don't multiply the messages.
//! 3. **A new session carries gossip for a while, even if the peer is not a neighbour.** It may be
//!    the only connection between two parts of the cluster that are merging.
//! 4. **Nodes compare hashes of their views, and exchange the views if they differ**
//!    (anti-entropy), because updates are lost with their session. A view that has just changed is
//!    not compared, except while parts of the cluster merge: the updates are probably on their way.
//!
//! # Rules for merging
//!
//! 1. **The higher incarnation wins.** A member that is down comes up only with a higher one, so
//!    that outdated gossip can't bring it back.
//! 2. **A report that a member is down is not adopted at once.** It is gossiped, and the member has
//!    one to two heartbeat intervals to refute it. Otherwise the two sides of a healed partition
//!    would take each other down.
//! 3. **A new life (run) of a node counts as a report that its previous life is down.** The new
//!    life replaces the previous one once that is down. Votes alone are not enough, because all
//!    watchers may already have accepted the new life.
//! 4. **An implausibly high incarnation is ignored.** Otherwise one faulty member could use up all
//!    incarnations of a life, which could then not refute anything.

mod stats_gossip;
mod gossiper;
mod merger;
#[cfg(test)]
mod tests;

pub(super) use gossiper::Gossiper;
pub(super) use merger::{Change, Merger, is_credible};
