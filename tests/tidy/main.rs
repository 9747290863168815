//! Checks the rules of the repository that neither Cargo nor clippy can check.

mod files;

mod code;
mod contract;
mod layers;
mod homes;
mod features;
mod docs;
mod compile_errors;
mod events;
mod spawns;
mod released_names;
