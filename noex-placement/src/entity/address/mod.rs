//! The address of an entity: its encoded key, the slot of that key, and the name of that slot in
//! the registry.

pub(super) mod key;
mod names;

pub use key::AsKey;
pub(super) use names::{host_name, slot_name, slot_of};
