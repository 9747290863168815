//! Tests that releases before 0.1.2 keep away from patches, and get all states back without them.

use noex_testkit::PostgresServer;

use super::program::{Program, Release};
use crate::cli::program::assert_fails;
use crate::stores::patches::turn;

#[tokio::test]
#[ignore = "needs PostgreSQL, and an older release: `scripts/releases.sh node`"]
async fn contract_c80_earlier_releases_refuse_patches_and_read_all_when_they_are_off() {
    let server = PostgresServer::new().await;
    let url = server.url();
    Program::current().run("start", &url).unwrap();
    let mut old = Release::second().program().run_and_stay("start", &url);
    assert_fails(turn(&url, "on").await, "earlier release has a lease");
    old.kill();
    server.execute("DELETE FROM noex_lease").await;

    turn(&url, "on").await.unwrap();
    Program::current().run_and_stay("write", &url).kill();
    assert_eq!(server.count("noex_state WHERE base IS NOT NULL").await, 1);
    let log = Release::second().program().run("read", &url).unwrap_err();
    assert!(log.contains("of a newer release"), "{log}");
    let log = Release::first().program().run("read", &url).unwrap_err();
    assert!(log.contains("noex store patches STORE off"), "{log}");

    turn(&url, "off").await.unwrap();
    for release in Release::all() {
        release.program().run("read-again", &url).unwrap();
    }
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
