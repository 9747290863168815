//! The HTTP API and the page. It reads the store, and gathers the answers of other nodes.
//!
//! Requests stay short however large the cluster is. At most 24 nodes are asked for their lists,
//! because asking all would open a session with each. A moment waits 400 ms for a node, and not at
//! all once that is suspected. A request reads the store for 1 s, and returns where the next one
//! begins. A change runs in a task of the serving node, so that a closed page leaves no messages
//! parked.

mod messages;
mod stored;
mod waiting;
mod entity;
mod clients;
mod children;
mod changes;
mod share_order;
mod shares;
mod share_survey;
mod joined_trees;
pub(super) mod moment;
mod gather;
mod counts;
mod store_node;
mod access;
mod link;
mod assets;
mod routes;

pub use access::{Token, TokenError};

pub(crate) use access::Access;
pub(crate) use link::print_link;
pub(crate) use routes::{router, store_router};
