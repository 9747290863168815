//! State compatibility between different versions of a program.
//!
//! ```text
//!   bytes of format n ──► the migration from n, or the type itself ──► S
//!   S ──► the migration to an older format if it loses nothing, or the type itself ──► bytes
//! ```
//!
//! `docs/design/versions.md` explains the design.

mod state_codec;
mod migration;
mod encoding;
mod formats;
mod loading;
mod carrier;
mod dropped_fields;
mod shape_source;
mod catalog;

pub use catalog::{Catalog, CatalogEntry};
pub use encoding::{EncodedState, decode, encode, own_format, written_format};
pub use loading::{Loaded, load};
pub use migration::Migration;
pub use shape_source::ShapeSource;
pub use state_codec::StateCodec;

pub use carrier::{Carrier, InexactRow};
pub use dropped_fields::DroppedFields;
pub use encoding::{Storable, check_size, contained, decode_known, describe_formats};
pub use loading::load_erased;
pub use state_codec::CheckEntry;
