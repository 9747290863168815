//! Tests with real nodes: processes on loopback, which are killed, suspended and attacked.

#![expect(
    clippy::disallowed_methods,
    reason = "separate processes run in real time"
)]
#![expect(
    clippy::panic,
    clippy::unwrap_used,
    reason = "test helpers may panic, like tests"
)]

mod support;
mod probe;
mod part;
mod mesh;
mod joining;
mod first_line;
mod finding;
mod namespace;
mod name_server;
mod resolving;
mod port;
mod crossing;
mod failing;
mod reconnecting;
mod churning;
mod events;
mod full_disk;
mod snapshot;
mod sparse;
mod resting;
mod shutdown;
mod main_function;
mod application;
mod calls;
mod puppet;
mod pairs;
mod observing;
#[cfg(feature = "store")]
mod ledger;
mod dashboard;
mod nginx;
mod dashboard_proxy;
mod dashboard_text;
mod dashboard_versions;
mod order;
mod overload;
mod panics;
mod logging;
mod names;
mod clocks;
mod tcp_proxy;
mod groups;
mod standby;
mod worker;
mod places;
mod placement;
#[path = "../entities/history.rs"]
mod history;
#[path = "../entities/checker.rs"]
mod checker;
mod entities;
mod counter;
mod handover;
mod manifest;
mod deploy_files;
mod image;
mod api_server;
mod kubectl;
mod alerts;
mod prometheus;
mod http_load;
mod pod;
mod stateful_set;
mod strangers;
mod secrecy;
mod settings;
mod attacks;
mod rotation;
mod upgrade;
