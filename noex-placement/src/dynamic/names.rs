//! Pure: the names that belong to a dynamic supervisor.

use crate::plan::ItemId;

pub(super) const HELPER_PREFIX: &str = "noex.dynamic/";

/// The id of the coordinator within its own supervisor.
pub(super) const COORDINATOR_ID: &str = "coordinator";

/// Returns the name of the group of replicas, and of the supervisor that runs the coordinator.
pub(crate) fn helper_name(supervisor: &str) -> String {
    format!("{HELPER_PREFIX}{supervisor}")
}

pub(super) fn coordinator_name(supervisor: &str) -> ItemId {
    item_of(&helper_name(supervisor), COORDINATOR_ID)
}

/// Returns the cluster-wide name of a child.
pub(crate) fn item_of(supervisor: &str, id: &str) -> ItemId {
    format!("{supervisor}/{id}").into()
}
