//! Patches beside the nodes of releases.

use noex_testkit::PostgresServer;

use super::program::{Program, Release};
use crate::cli::program::assert_fails;
use crate::stores::patches::turn;

/// A node of a release without patches would misread them. The dump has the lease of a killed one.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn patches_stay_off_while_a_release_without_them_has_a_lease() {
    let server = Release::first().restore().await;
    let url = server.url();
    noex_store::open(&url).await.unwrap();
    assert_fails(turn(&url, "on").await, "earlier release has a lease");

    server.execute("DELETE FROM noex_lease").await;
    turn(&url, "on").await.unwrap();
    Program::current().run("read", &url).unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL, and the latest release: `scripts/releases.sh node`"]
async fn the_latest_release_reads_the_patches_of_the_current_code() {
    let server = PostgresServer::new().await;
    let url = server.url();
    Program::current().run("start", &url).unwrap();
    turn(&url, "on").await.unwrap();
    Program::current().run("write", &url).unwrap();
    assert_eq!(server.count("noex_state WHERE base IS NOT NULL").await, 1);
    Release::latest().program().run("read", &url).unwrap();
}
