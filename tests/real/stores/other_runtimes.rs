//! A PostgreSQL store that is used from outside of its node's runtime.

use noex::prelude::*;
use noex::store::Store;
use noex_testkit::{PostgresServer, TIMEOUT, block_on, block_until};
use tokio::runtime::{Builder, Runtime};

/// Uses both the connection for reads and the one for scans.
async fn is_readable(node: &Node) -> bool {
    let store = Store::of(node).unwrap();
    let reads = async { store.kinds().await.is_ok() && store.backlog().await.is_ok() };
    node.within(reads).await
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_connections_of_a_store_do_not_depend_on_the_caller_that_opens_them() {
    let own = Runtime::new().unwrap();
    let server = own.block_on(PostgresServer::new());
    let node = Node::start_local_on(own.handle());

    // This runtime stands still after each `block_on`.
    let idle = Builder::new_current_thread().enable_all().build().unwrap();
    idle.block_on(node.open_store(&server.url())).unwrap();
    assert!(idle.block_on(is_readable(&node)));
    assert!(own.block_on(is_readable(&node)));

    server.psql(
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity
         WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()",
    );
    block_until(TIMEOUT, "a caller without tokio reconnects", || {
        block_on(is_readable(&node))
    });
    block_on(node.stop());
}
