//! The one node of this process.

use std::sync::{Arc, LazyLock, OnceLock};

use noex::prelude::*;
use noex::process::LocalNode;

static NODE: OnceLock<Node> = OnceLock::new();
static BOUND: LazyLock<Arc<OnceLock<LocalNode>>> = LazyLock::new(Arc::default);

/// Makes this thread belong to the node, as `#[noex::main]` does.
pub fn bind_thread() {
    LocalNode::bind_thread(Arc::clone(&BOUND));
}

pub async fn start_local() -> &'static Node {
    keep(Node::start_local().await)
}

/// Starts the node of the second process.
pub async fn listen(port: u16) -> &'static Node {
    start(ClusterConfig::new("second").port(port)).await
}

/// Starts the node of the first process, with the second one as its seed.
pub async fn join(port: u16) -> &'static Node {
    let seed = format!("127.0.0.1:{port}");
    start(ClusterConfig::new("first").port(0).seed(seed)).await
}

async fn start(config: ClusterConfig) -> &'static Node {
    let secret = Secret::new("a secret that is only used for benchmarks");
    let config = config.listen("127.0.0.1").secret(secret);
    keep(Node::start(config).await.expect("the node starts"))
}

fn keep(node: Node) -> &'static Node {
    BOUND.get_or_init(|| node.local().clone());
    NODE.get_or_init(|| node)
}
