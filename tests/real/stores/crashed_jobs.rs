//! Jobs in a file, whose process is killed or aborts.

use noex_testkit::{NodeCommand, Process, example};
use tempfile::TempDir;
use test_stores::wait::eventually;

use crate::cli::program::{file_url, noex};

#[tokio::test]
async fn contract_c77_jobs_in_a_file_continue_after_their_last_step_when_their_node_is_killed() {
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "data");
    let mut old = start(&url, "hang");
    eventually("all jobs hang", async || printed(&old, "second").len() == 4).await;
    old.kill();

    let new = start(&url, "healthy");
    eventually("all jobs end", async || !printed(&new, "done").is_empty()).await;
    assert_eq!(printed(&old, "first").len(), 4);
    assert_eq!(printed(&new, "first").len(), 0);
    // These lines have the ids of the steps.
    assert_eq!(printed(&new, "second"), printed(&old, "second"));
}

#[tokio::test]
async fn contract_c77_a_job_that_overflows_the_stack_is_parked_in_a_file_and_no_other_one() {
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "data");
    for _crash in 0..5 {
        let node = start(&url, "poison");
        eventually("the node has aborted", async || {
            node.has_ended() && node.log().text().contains("overflowed its stack")
        })
        .await;
    }
    let mut node = start(&url, "poison");
    eventually("one job is parked, and the others end", async || {
        node.log().text().contains("job_parked") && !printed(&node, "done").is_empty()
    })
    .await;
    node.kill();
    let parked = noex(&["store", "parked", &url]).await.unwrap();
    assert!(
        parked.lines().count() == 1 && parked.contains("has crashed each time"),
        "{parked}"
    );
}

fn start(url: &str, mode: &str) -> Process {
    NodeCommand::new(example("test_store_node"), "a")
        .store(url)
        .log("warn")
        .variable("TEST_WORKER", mode)
        .spawn()
}

fn printed(node: &Process, word: &str) -> Vec<String> {
    let mut lines = node.output().lines_with(&[word]);
    lines.sort();
    lines
}
