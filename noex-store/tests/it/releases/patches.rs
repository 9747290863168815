//! Tests that earlier releases keep away from patches, and get all states back without them.

use noex_testkit::{PostgresServer, Process};

use super::program::{Program, Release};
use crate::cli::assert_fails;
use crate::patches::turn;
use crate::support::TIMEOUT;

#[tokio::test]
#[ignore = "needs PostgreSQL, and `scripts/releases.sh node`"]
async fn contract_c80_earlier_releases_refuse_patches_and_read_all_when_they_are_off() {
    let server = PostgresServer::new().await;
    let url = server.url();
    let start = |program: &Program, task| {
        let mut command = program.command(task);
        let node = Process::spawn(command.env("NOEX_PORT", "0").env("NOEX_STORE", &url));
        assert_eq!(node.read_line(TIMEOUT).unwrap(), "written");
        node
    };
    Program::current().run("start", &url).unwrap();
    let mut old = start(&Release::latest().program(), "stay");
    assert_fails(turn(&url, "on").await, "earlier release has a lease");
    old.kill();
    server.execute("DELETE FROM noex_lease").await;

    turn(&url, "on").await.unwrap();
    start(&Program::current(), "write stay").kill();
    assert_eq!(server.count("noex_state WHERE base IS NOT NULL").await, 1);
    let log = Release::latest().program().run("read", &url).unwrap_err();
    assert!(log.contains("of a newer release"), "{log}");
    let log = Release::first().program().run("read", &url).unwrap_err();
    assert!(log.contains("noex store patches STORE off"), "{log}");

    turn(&url, "off").await.unwrap();
    for release in Release::all() {
        release.program().run("read-again", &url).unwrap();
    }
}
