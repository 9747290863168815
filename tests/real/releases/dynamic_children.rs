//! The lists of dynamic children that releases have stored, and dynamic children in an upgrade.
//! The nodes run `tests/releases/node/dynamic_children.rs`.

use std::time::Duration;

use noex::prelude::*;
use noex_testkit::{PostgresServer, eventually_within, free_port};
use rustix::process::Signal;
use tempfile::TempDir;
use test_stores::wait::TIMEOUT;

use super::program::{Program, Release};
use crate::cli::program::{copy, file_url};
use crate::placement::games::{self, Arena, CAREFUL};

const WRITE: &str = "dynamic-children-host dynamic-children-write";
const USE: &str = "dynamic-children-host dynamic-children-use";

#[test]
fn contract_c80_the_dynamic_children_in_a_file_of_each_release_return() {
    for release in Release::since_eighth() {
        let folder = TempDir::new().unwrap();
        let url = release.unpack("children.redb", &folder);
        Program::current().run(USE, &url).unwrap();
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c80_the_dynamic_children_in_a_database_of_each_release_return() {
    for release in Release::since_eighth() {
        let server = release.restore_packed("children.sql").await;

        // After a purge, only the watermark keeps the epoch of a terminated child rising.
        let deleted_claims = "noex_state WHERE kind = 'noex.claim' AND data IS NULL";
        assert_ne!(server.count(deleted_claims).await, 0);
        let purge = format!("DELETE FROM {deleted_claims}");
        server.execute(&purge).await;

        let folder = TempDir::new().unwrap();
        let file = file_url(&folder, "copy.redb");
        copy(&server.url(), &file).await.unwrap();
        for url in [server.url(), file] {
            Program::current().run(USE, &url).unwrap();
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL, and the latest release: `scripts/releases.sh node`"]
async fn contract_c80_the_latest_release_reads_the_dynamic_children_of_the_current_code() {
    let folder = TempDir::new().unwrap();
    let server = PostgresServer::new().await;
    for url in [file_url(&folder, "new.redb"), server.url()] {
        Program::current().run(WRITE, &url).unwrap();
        Release::latest().program().run(USE, &url).unwrap();
    }
}

/// Each new host checks the children while they still run on the previous host.
#[tokio::test]
#[ignore = "needs PostgreSQL, and the latest release: `scripts/releases.sh node`"]
async fn dynamic_children_move_from_the_latest_release_and_back() {
    let old = Release::latest().program();
    let new = Program::current();
    let server = PostgresServer::new().await;
    let start = |run: usize, program: &Program, task: &str| {
        let command = program.node(&format!("n{run}"), &format!("{task} stay"));
        let node = command.store(&server.url()).spawn();
        assert_eq!(node.read_line(TIMEOUT).unwrap(), "written");
        node
    };

    let mut host = start(0, &old, WRITE);
    for (run, program) in [(1, &new), (2, &old), (3, &new)] {
        let next = start(run, program, USE);
        assert!(host.terminate(TIMEOUT).await.success());
        host = next;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs the latest release: `scripts/releases.sh node`"]
async fn contract_c97_the_children_of_the_latest_release_can_be_looked_up_and_counted() {
    let folder = TempDir::new().unwrap();
    let port = free_port();
    let host = Release::latest()
        .program()
        .node("old", &format!("{WRITE} stay"));
    let host = host
        .port(port)
        .store(&file_url(&folder, "old.redb"))
        .spawn();
    assert_eq!(host.read_line(TIMEOUT).unwrap(), "written");

    let config = ClusterConfig::new("t").listen("127.0.0.1").port(0);
    let _caller = Node::start(config.seed(format!("127.0.0.1:{port}")))
        .await
        .unwrap();
    let feeds = DynamicChildren::<()>::of("release-feeds");
    eventually_within(TIMEOUT, "the children are counted", async || {
        feeds.count_children().await == Ok(72)
    })
    .await;
    assert!(
        feeds
            .child("replaced")
            .await
            .unwrap()
            .unwrap()
            .pid
            .is_some()
    );
    assert_eq!(feeds.child("terminated").await, Ok(None));
    assert_eq!(feeds.last_error("replaced").await, Ok(None));
    assert!(feeds.slow_starts().await.is_empty());
    assert_eq!(host.output().lines_with(&["WARN", "decode"]), [""; 0]);
}

/// Each of two hosts runs a task. The second one is paused until the first has removed its task.
#[tokio::test]
#[ignore = "takes long, and needs the latest release: `scripts/releases.sh node`"]
async fn a_task_outlasts_a_pause_beside_a_host_of_the_latest_release() {
    let old = Release::latest().program().path;
    let new = Program::current().path;
    for (first, second) in [(&new, &new), (&new, &old), (&old, &new)] {
        let mut arena = Arena::with_interval(&old, Duration::from_secs(1));
        arena.join(first, CAREFUL);
        let paused = arena.join(second, CAREFUL);
        let tasks = ["task0", "task1"];
        for task in tasks {
            assert_eq!(arena.ask(&format!("add {task}")), "done");
        }

        arena.host(&paused).signal(Signal::STOP);
        arena.all_run(1).await;
        arena.host(&paused).signal(Signal::CONT);

        // The coordinator only chooses a host whose list it has merged.
        let mut started = 0;
        eventually_within(games::TIMEOUT, "the host is back", async || {
            started += 1;
            arena.start(&format!("game{started}")) == paused
        })
        .await;
        arena.all_run(started + tasks.len()).await;
        assert_eq!(tasks.map(|task| arena.starts_of(task)), [1, 1]);
        assert_eq!(arena.logged("decode"), [""; 0]);
    }
}
