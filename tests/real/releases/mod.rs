//! Tests that the stored data of each release opens, and that nodes of the latest release work beside
//! current ones. `tests/releases` has the list of releases, their fixtures, and the program that runs here.

pub(crate) mod program;
mod stored;
mod readings;
mod schema;
mod cluster;
mod upgrade;
mod copies;
mod shares;
mod nested;
mod moving_timers;
mod idle_session;
mod secrets;
mod publishing;
mod queued_calls;
mod remote_children;
mod dynamic_children;
mod games;
mod interfaces;
mod tools;
mod retiring;
mod outside;
mod patches;
mod long_jobs;
mod filed_jobs;
mod moving_queues;
