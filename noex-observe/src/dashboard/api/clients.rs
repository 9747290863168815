//! Counts the connections to a durable entity, without starting it.

use std::time::Duration;

use noex_core::LocalNode;
use noex_durable::backend::Key;

use crate::dashboard::server::{Request, ask, count_clients};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns `None` if the node of the entity is not known, or does not answer.
pub(super) async fn count(node: &LocalNode, key: &Key) -> Option<usize> {
    if let Some(count) = count_clients(node, key) {
        return Some(count);
    }
    let holder = noex_placement::slot_holder(node, &key.kind, &key.key)?;
    if holder == node.creation() {
        return Some(0);
    }

    // A node of a release without connections would log the request as a bad message.
    let peer = node.node_of(holder)?;
    let briefs = ask(node, &peer, ANSWER_TIMEOUT, Request::Briefs).await?;
    if !briefs.get(&peer)?.has_clients {
        return Some(0);
    }
    let request = |reply| Request::Clients {
        kind: key.kind.to_string(),
        key: key.key.0.to_vec(),
        reply,
    };
    ask(node, &peer, ANSWER_TIMEOUT, request).await
}
