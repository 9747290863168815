//! `noex store discard` frees a program, which runs as an OS process, from a bad message.

use noex_testkit::{NodeCommand, NodeGroup, PostgresServer, Process, example};
use tempfile::TempDir;
use test_stores::wait::eventually;

use crate::cli::program::{file_url, noex};

fn start(group: &mut NodeGroup, url: &str, cast: &str) -> Process {
    let command = NodeCommand::new(example("test_store_node"), cast).store(url);
    group.spawn(command.variable("TEST_PRINTER", cast))
}

async fn prints(node: &Process, line: &str) {
    eventually(line, async || !node.output().lines_with(&[line]).is_empty()).await;
}

async fn discard(url: &str, cast: &str) {
    let answer = noex(&["store", "discard", url, "printer", "--cast", cast, "--yes"]).await;
    let selected = format!("selected 1 message (0 parked): kind \"printer\", cast {cast:?}");
    assert_eq!(answer, Ok(format!("{selected}\n1 message discarded\n")));
}

#[tokio::test]
async fn contract_c76_a_message_that_ends_the_program_is_discarded_from_its_file() {
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "data");
    let mut group = NodeGroup::default();
    let mut node = start(&mut group, &url, "burn");
    eventually("the node has crashed", async || node.has_ended()).await;
    assert_eq!(node.wait().code(), None);

    discard(&url, "burn").await;
    prints(&start(&mut group, &url, "none"), "1 printed").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c76_a_discard_in_a_database_ends_the_hung_handler_of_another_process() {
    let server = PostgresServer::new().await;
    let mut group = NodeGroup::default();
    let node = start(&mut group, &server.url(), "jam");
    prints(&node, "jammed").await;

    discard(&server.url(), "jam").await;
    prints(&node, "printed").await;
    assert_eq!(node.output().lines_with(&["printed"]), ["1 printed"]);
}
