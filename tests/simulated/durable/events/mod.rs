//! Own events in entities, and in durable and movable servers.

mod source;
mod feeds;
mod commits;
mod failures;
mod moves;
mod relay;
