//! Pure: decides when a node is dialled.
//!
//! | target | first dial | after a failure |
//! |---|---|---|
//! | an address of a seed | when it is resolved | with back-off, forever |
//! | a neighbour | when it is new or silent, or its session ended | soon, later with back-off |
//! | any member | when a signal or the user needs a session | only if dials crossed, or to reconnect |
//! | a lost member | after a back-off, by its searchers | until it is forgotten |
//! | a probe or a contact | when the failure detector asks | never |
//!
//! # Rules
//!
//! 1. **Only neighbours always have a session**, so that the number of sockets does not grow with
//!    the cluster.
//! 2. **Of two new neighbours, the one with the smaller identity dials first**, so that dials
//!    rarely cross. The other one waits for half a heartbeat interval, unless it replaces watchers
//!    that went down.
//! 3. **A neighbour is redialled at once when its session is lost.** If the process was killed, the
//!    host refuses the connection, and this [`Evidence`] detects the failure without a time-out.
//!    If the session was younger than a second, the dial waits 200 ms.
//! 4. **An unanswered dial to a neighbour or a lost member is replaced after about an interval.**
//!    When the network is back, a new socket connects sooner than one that waits to retransmit.
//! 5. **Seeds are dialled for as long as the node runs**, so that parts of a cluster that were
//!    started separately merge. Only one seed at a time is asked for a session, because a single
//!    session reveals all members.
//! 6. **The address of a seed can lead to several nodes**, as that of a load balancer does. So a
//!    joining node that reaches itself tries again soon. Of the addresses at which a member has
//!    answered, one is dialled again once per maximum back-off, and the dial ends if a member
//!    answers. An address that the member advertises itself is skipped.
//! 7. **The address of a member can pass to a node of another installation.** So a dial for a
//!    member only opens a session with a node that has its ID. If the address is also that of a
//!    seed, the seed is resolved again before the other node is asked for a session.
//! 8. **The number of dials is limited**, because each uses a socket. Dials to neighbours and for a
//!    partition check are exempt, because the detection time depends on them.

mod discovery;
mod dial_table;
mod dial_schedule;
mod dial_planner;
#[cfg(test)]
mod tests;

#[cfg(test)]
pub(super) use dial_planner::WANTED_DIALS_MAX;
pub(super) use dial_planner::{DialPlanner, Evidence};
pub(super) use dial_table::DialTarget;
