//! How nodes find each other, stay connected, and notice failures.

mod joining;
pub(crate) mod first_line;
mod finding;
mod resolving;
mod port;
mod crossing;
mod failing;
mod reconnecting;
mod churning;
mod events;
mod snapshot;
mod sparse;
mod resting;
mod clocks;
mod tcp_proxy;
mod settings;
mod upgrade;
