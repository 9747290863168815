//! Tests with five hosts: network namespaces that are joined by a bridge, with a node in each, and
//! faults between them.
//!
//! They need Linux, root, network namespaces and `nft`, so they only run with `-- --ignored`.

mod event_log;
mod hosts;
mod silence;
mod splits;
mod sparse;
mod pairs;
mod resets;
pub(crate) mod dead_connections;
mod losses;
mod placement;
mod advertising;
mod seeds;
