//! Simulates distributed supervisors on up to 20 nodes.
//!
//! Each node runs the same registry and placement machines as in production. The network, the
//! failure detector and the servers are simulated. A run depends only on its scenario and its seed.
//!
//! A *site* is a computer, on which one node after another can run. A *part* of the cluster is the
//! nodes that can reach each other. A *copy* of an item is a server that runs it.

mod network;
mod event;
mod defect;
mod node;
mod copies;
pub mod invariants;
mod world;
mod membership;
mod host;
mod faults;
mod stopping;
mod scenarios;
mod run;
pub mod table;

pub use defect::Defect;
pub use run::{Outcome, Run};
pub use scenarios::{Goal, SCENARIOS, Scenario};
