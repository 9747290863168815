//! The HTTP API and the page. It reads the store, and gathers the answers of other nodes.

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
