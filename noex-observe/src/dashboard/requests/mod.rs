//! What a node does when the node that serves a client asks it to.

pub(super) mod inspection;
pub(super) mod action;
pub(super) mod share_state;
pub(super) mod store_read;
