//! The shapes that the keys and states of each protocol have had, and the refusal of a program that
//! would misread them. `docs/design/versions.md` has the rules.

mod shape_record;
mod arguments;
mod own_type;
mod shape_records;
mod migrations;
mod later_arguments;

pub use later_arguments::{AwaitedArgument, LaterArgument, LaterArguments};

pub(crate) use later_arguments::{Admission, Lookup};
pub(crate) use migrations::refusal_of_read;
pub(crate) use own_type::OwnType;
pub(crate) use shape_record::{Entry, ShapeRecord, id_of};
pub(crate) use shape_records::ShapeRecords;
