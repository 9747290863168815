//! The way of an event into the log. This is not part of the public API.
//!
//! [`report!`](crate::report) makes a `Line` of its arguments. The node counts it, and logs it
//! unless it repeats a recent line. Repetitions are logged later, as one line with a count.

mod report;
mod line;
mod escaped;
mod clip;
mod cause;
mod repeats;
mod reporting;
mod output;

pub use crate::event::KeptEvent;
pub use clip::clip;
pub use escaped::{Escaped, is_unsafe};
pub use line::{Argument, Line, Plain, Site};
pub use output::{OUTPUT, Output};
pub use reporting::{node, report, set_main_node};

pub(crate) use repeats::Repeats;
