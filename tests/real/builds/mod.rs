//! Runs two builds of a program on one store, one after the other. Their source is in
//! `tests/programs/builds`.

mod build;
mod both_stores;
mod states;
mod jobs;
