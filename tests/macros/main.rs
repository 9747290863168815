//! Tests of the code that `#[noex::server]` generates, on one node and between two, and of its
//! errors.

#![deny(missing_docs, dead_code, unused)]

mod advice;
mod conditions;
mod continues;
mod counter;
mod debug;
pub mod events;
mod generics;
mod migrations;
mod info;
mod life;
mod like_derived;
mod local;
mod local_replies;
mod must_use;
mod own_methods;
mod own_names;
mod pair;
mod prelude;
mod protocol;
mod passed_replies;
pub mod public;
mod refusals;
mod versions;
mod waiting_casts;
