//! Durable servers, on the simulated nodes and the simulated store of `noex::testing`.

#![expect(
    clippy::panic,
    clippy::unwrap_used,
    reason = "test helpers may panic, like tests"
)]

mod one_node;
mod cluster;
mod stores;
mod copies;
mod partitions;
mod suspension;
mod key_claims;
mod expiring_claims;
mod stopping;
mod late_stops;
mod own_tasks;
mod simulation;

mod commits;
mod request_ids;
mod until;
mod alarms;
mod events;
mod hanging;
mod messages;
mod values;
mod migrations;
mod random_releases;
mod logs_and_views;
mod recipes;
