//! The serde of generated messages, from a table of their names.
//!
//! It makes the same calls to any serializer and deserializer as serde's derives do. But the
//! derives have two visitors for each variant, and rustc compiles some twenty methods for each
//! visitor. Here, an enum has one visitor for the fields of all its variants, and all enums share
//! the rest.

mod table;
mod writing;
mod reading;
mod identifier;
mod slot;

pub use reading::{
    FromFields, FromVariant, no_variant, read_enum, read_struct, read_struct_variant,
};
pub use slot::{FieldSlot, Source, Vacancy};
pub use table::{Enum, Fields, Names};
pub use writing::{Field, write_struct_variant};

pub use super::erased::take_filled;
