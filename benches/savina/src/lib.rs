//! Six programs of the Savina suite, written from their descriptions in "Savina: An Actor Benchmark
//! Suite" (Imam and Sarkar, 2014).
//!
//! This crate has the sizes, the states of the actors with their decisions, the checks and the
//! clock. It knows no framework. A peer implements [`Savina`]: it puts the states into its own
//! actors, and sends the messages.

mod peer;
mod program;
mod random;
mod reporter;

pub mod banking;
pub mod big;
pub mod chameneos;
pub mod counting;
pub mod fork_join;
pub mod philosophers;

pub use peer::{Savina, yield_now_and_then};
pub use program::savina_main;
pub use reporter::Reporter;
