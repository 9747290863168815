//! Finds the shapes of a key type and a state type, and compares them with those of earlier
//! programs. This module is not part of the public API.
//!
//! `docs/design/versions.md` explains the rules.

mod description;
mod shapes;
mod probe;
mod subject;
mod samples;
mod written_parts;
mod paths;
mod comparison;
mod key_change;
mod renames;
mod later_fields;

pub use comparison::{Verdict, compare};
pub use description::{Field, Shape};
pub use later_fields::LaterFields;
pub use paths::Step;
pub use probe::Probe;
pub use shapes::Shapes;
