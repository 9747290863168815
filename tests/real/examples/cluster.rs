//! `examples/cluster` with a database. `scripts/first_run.sh` runs it with a file.

use std::fs;

use noex_testkit::PostgresServer;
use tempfile::TempDir;
use tokio::sync::Mutex;

use crate::examples::support::command;

/// Two runs of the example at once would choose the same ports.
pub(crate) static PORTS: Mutex<()> = Mutex::const_new(());

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_first_command_uses_a_database_and_leaves_no_file() {
    let _ports = PORTS.lock().await;
    let postgres = PostgresServer::new().await;
    let temporary = TempDir::new().unwrap();
    let mut demo = command("cluster");
    demo.env("NOEX_STORE", postgres.url());
    let output = demo.env("TMPDIR", temporary.path()).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{text}{errors}");
    assert!(text.contains("All nodes share the database"), "{text}");
    assert_eq!(text.matches(" 0 failed, 0 lost").count(), 2, "{text}");
    assert_eq!(fs::read_dir(&temporary).unwrap().count(), 0);
}
