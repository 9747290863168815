//! Pure: the names of an entity type's host and slots in the registry.

use super::Entity;
use crate::plan::ItemId;

/// Returns the name of the distributed supervisor that hosts `E`.
pub(crate) fn host_name<E: Entity>() -> String {
    format!("entity:{}", E::protocol())
}

/// Returns the item under which a host claims a slot.
pub(crate) fn slot_name<E: Entity>(slot: u16) -> ItemId {
    format!("{}/{slot}", host_name::<E>()).into()
}

/// The inverse of [`slot_name`].
pub(crate) fn slot_of(item: &str) -> u16 {
    let number = item.rsplit('/').next().and_then(|it| it.parse().ok());
    number.expect("the host only runs its own items")
}
