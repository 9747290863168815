//! Tests that what each release has stored and offered still works. `tests/releases` has the list
//! of releases, their fixtures, and the program that runs here.

pub(crate) mod program;
mod stored;
mod readings;
mod schema;
mod cluster;
mod upgrade;
mod copies;
mod shares;
mod nested;
mod refusal;
mod idle_session;
mod publishing;
mod queued_calls;
mod remote_children;
mod dynamic_children;
mod games;
mod interfaces;
mod tools;
mod retiring;
mod auxiliary;
mod outside;
mod patches;
mod long_jobs;
mod filed_jobs;
mod moving_queues;
