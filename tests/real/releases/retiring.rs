//! Deletes the types of a node of the latest release.

use noex_testkit::PostgresServer;

use super::program::Release;
use crate::cli::program::{assert_fails, noex};

#[tokio::test]
#[ignore = "needs PostgreSQL, and the latest release: `scripts/releases.sh node`"]
async fn contract_c95_a_type_is_not_deleted_until_its_host_of_the_latest_release_is_gone() {
    let server = PostgresServer::new().await;
    let url = server.url();
    let delete = async |kind| noex(&["store", "delete", &url, kind, "--all", "--yes"]).await;
    let mut node = Release::latest().program().run_and_stay("write", &url);
    assert_fails(delete("number").await, "hosts this type");
    assert_fails(delete("till").await, "runs the durable server");

    // No other node removes the lease that this leaves.
    node.kill();
    delete("number").await.unwrap();
    delete("till").await.unwrap();
    assert_eq!(
        server
            .count("noex_state WHERE kind IN ('number', 'till') AND data IS NOT NULL")
            .await,
        0
    );
}
