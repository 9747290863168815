//! Nested workers beside nodes of the latest release.

use super::program::{Program, Release};
use crate::placement::nested::Deployment;

#[tokio::test]
#[ignore = "takes long, and needs the latest release: `scripts/releases.sh node`"]
async fn contract_c96_nested_workers_move_from_the_latest_release_and_back() {
    let old = Release::latest().program().path;
    let mut deployment = Deployment::start(&old, &old, None);

    // The first deployment is the upgrade, and the second one has only an old client.
    deployment.deploy(0).await;
    deployment.deploy(0).await;

    deployment.add_host(&old, "nested-host", 0);
    let sent = deployment.command("backlog");
    deployment.stop_old_host().await;
    deployment.check(sent).await;
    deployment.command("ping");
}

#[tokio::test]
#[ignore = "takes long, and needs the latest release: `scripts/releases.sh node`"]
async fn contract_c96_a_nested_backlog_waits_for_a_host_of_the_latest_release() {
    let old = Release::latest().program().path;
    let new = Program::current().path;

    // The client is the only other node, so it becomes the caretaker.
    for (caretaker, next_host) in [(&old, &old), (&new, &old), (&old, &new)] {
        let mut deployment = Deployment::start(caretaker, &new, None);
        deployment.command("backlog");
        let sent = deployment.command("backlog");
        deployment.stop_last_host().await;

        deployment.add_host(next_host, "nested-host", 0);
        deployment.check(sent).await;
        deployment.command("ping");
    }
}

/// The stopping host takes itself for the last one, so the next host can be the caretaker too.
#[tokio::test]
#[ignore = "takes long, and needs the latest release: `scripts/releases.sh node`"]
async fn a_nested_backlog_reaches_a_host_of_another_release_that_joins_during_the_stop() {
    let old = Release::latest().program().path;
    let new = Program::current().path;

    for client in [&old, &new] {
        let mut deployment = Deployment::start(client, &old, None);
        for next_host in [&new, &old] {
            let sent = deployment.command("backlog");
            deployment.replace_last_host_late(next_host);
            deployment.check(sent).await;
        }
    }
}

#[tokio::test]
#[ignore = "takes long, and needs the latest release: `scripts/releases.sh node`"]
async fn contract_c101_a_tree_moves_to_the_latest_release_and_back_and_logs_its_lost_states() {
    let old = Release::latest().program().path;
    let new = Program::current().path;

    // The second task lacks the option with which that release keeps names and mailboxes.
    for (task, client) in [("nested-host", &new), ("nested-host-plain", &old)] {
        let mut deployment = Deployment::with_task(client, &new, task, None);

        deployment.add_successor(&new, task);
        let sent = deployment.command("backlog");
        deployment.stop_old_host().await;
        deployment.check(sent).await;
        assert_eq!(deployment.command("printed"), sent);

        deployment.add_successor(&old, task);
        let sent = deployment.command("backlog");
        deployment.stop_old_host().await;
        deployment.check(sent).await;
        deployment.check_lost_state().await;

        deployment.add_successor(&new, task);
        let sent = deployment.command("backlog");
        deployment.stop_old_host().await;
        deployment.check_lost_state().await;
        deployment.command("find");
        deployment.command("ping");
        if task == "nested-host" {
            deployment.check(sent).await;
        } else {
            // That release drops the backlog, also in a move to one of its own nodes.
            let handled = deployment.handled();
            assert!(handled.is_sorted_by(|one, next| one < next), "{handled:?}");
        }
    }
}
