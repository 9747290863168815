//! What a node keeps track of for other nodes: calls, relations, limits and the router.

pub(super) mod routers;
mod calls;
pub(super) mod remote_relations;
mod remote_parents;
pub(super) mod peer_quotas;
pub(super) mod dropped_casts;
pub(super) mod flood_handler;
