//! Pure: the names of an entity type's host and slots in the registry.

use noex_registry::HostName;

use crate::plan::ItemId;

/// Returns the name of the distributed supervisor that hosts the entities with this protocol name.
pub(crate) fn host_name(protocol: &str) -> String {
    HostName::Entities { protocol }.to_string()
}

/// Returns the item under which a host claims a slot.
pub(crate) fn slot_name(host_name: &str, slot: u16) -> ItemId {
    format!("{host_name}/{slot}").into()
}

/// The inverse of [`slot_name`].
pub(crate) fn slot_of(item: &str) -> u16 {
    item.rsplit('/')
        .next()
        .and_then(|digits| digits.parse().ok())
        .expect("the host only runs its own items")
}
