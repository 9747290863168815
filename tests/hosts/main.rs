//! Tests with five hosts: network namespaces that are joined by a bridge, with a node in each, and
//! faults between them.
//!
//! They need Linux, root, network namespaces and `nft`, so they only run with `-- --ignored`.

#![expect(
    clippy::disallowed_methods,
    reason = "separate processes run in real time"
)]
#![expect(
    clippy::panic,
    clippy::unwrap_used,
    reason = "test helpers may panic, like tests"
)]

#[path = "../processes/support.rs"]
#[expect(dead_code, reason = "most of it is for tests on one host")]
mod support;
#[path = "../processes/places.rs"]
mod places;
mod event_log;
mod hosts;
mod silence;
mod splits;
mod sparse;
mod pairs;
mod resets;
mod losses;
mod placement;
mod advertising;
