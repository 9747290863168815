//! A message that aborts a real process.

use noex_testkit::{NodeCommand, PostgresServer, example};
use tempfile::TempDir;
use test_stores::wait::eventually;

use crate::cli::program::{file_url, noex};

#[tokio::test]
async fn contract_c76_a_message_that_overflows_the_stack_is_parked_in_a_file() {
    let folder = TempDir::new().unwrap();
    start_until_it_runs(&file_url(&folder, "data")).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c76_a_message_that_overflows_the_stack_is_parked_in_a_database() {
    let database = PostgresServer::new().await;
    start_until_it_runs(&database.url()).await;
}

async fn start_until_it_runs(url: &str) {
    let command = NodeCommand::new(example("test_store_node"), "a")
        .store(url)
        .log("warn")
        .variable("TEST_POISONED", "1");
    for start in 1..=6 {
        let mut node = command.spawn();
        eventually("the node has ended", async || node.has_ended()).await;
        let has_aborted = !node.wait().success();
        let log = node.log().text();
        assert_eq!(has_aborted, start < 6, "start {start}: {log}");
        let line = match has_aborted {
            true => "overflowed its stack",
            false => "message_parked",
        };
        eventually(line, async || node.log().text().contains(line)).await;
    }
    let parked = noex(&["store", "parked", url]).await.unwrap();
    assert!(
        parked.lines().count() == 1 && parked.contains("has crashed each time"),
        "{parked}"
    );
}
