//! Simulates the membership of clusters of hundreds of nodes in virtual time.
//!
//! The nodes run the same membership machine as in production. The clock, the network and the
//! processes are simulated. A run depends only on its seed, and a failed run prints the command
//! that repeats it.
//!
//! This crate may know the pure membership code of `noex-cluster`, and the identifiers of
//! `noex-core`. It does not know servers, names or supervisors: their scenarios run on the real
//! code, in `tests/simulated` of the repository.
//!
//! The modules, in reading order:

pub mod time;
pub mod truth;
pub mod invariants;
mod queue;
mod connection;
mod dial;
mod paths;
pub mod balancer;
pub mod tally;
mod node;
pub mod world;
mod delivery;
mod dialling;
mod faults;
mod session_demand;
mod performing;
pub mod scenarios;
mod goals;
mod rows;
pub mod table;

pub use goals::percentile;
