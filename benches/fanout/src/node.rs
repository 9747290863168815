//! The noex node of this process. It has a secret, so it encrypts.

use std::sync::{Arc, LazyLock, OnceLock};

use harness::tokio_builder;
use noex::prelude::*;
use noex::process::LocalNode;
use tokio::runtime::Runtime;

use crate::peer::Role;

/// Every thread of the runtime belongs to this node, as with `#[noex::main]`.
static NODE: LazyLock<Arc<OnceLock<LocalNode>>> = LazyLock::new(Arc::default);

pub fn runtime() -> Runtime {
    tokio_builder("mt2")
        .on_thread_start(|| LocalNode::bind_thread(Arc::clone(&NODE)))
        .build()
        .expect("the runtime starts")
}

pub fn config(role: Role) -> ClusterConfig {
    let config = ClusterConfig::new(format!("node{}", std::process::id()))
        .listen("127.0.0.1")
        .secret(Secret::new("a secret that is only used for benchmarks"));
    match role {
        Role::First(addr) => config.port(addr.port()),
        Role::Worker(addr) => config.port(0).seed(addr.to_string()),
    }
}

pub async fn start(config: ClusterConfig) -> Node {
    let node = Node::start(config).await.expect("the node starts");
    NODE.get_or_init(|| node.local().clone());
    node
}

/// Waits until this many other nodes are up, and know the groups of this one.
pub async fn settled(node: &Node, others: usize) {
    let mut events = node.cluster().subscribe();
    while node.cluster().connected_nodes().len() < others {
        events.next().await;
    }
    Group("any").announced().await;
}
