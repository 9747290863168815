//! Copies and compacts what each release has stored.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use tempfile::TempDir;

use super::program::{Program, Release};
use crate::cli::{assert_fails, backup, copy, file_url};
use crate::copy::{interrupt_copy_to_file, interrupt_copy_to_postgres, states, write};
use crate::postgres_server::PostgresServer;

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c80_the_stores_of_each_release_are_copied_whole() {
    for release in Release::all() {
        let (folder, server) = (TempDir::new().unwrap(), release.restore().await);
        server.execute("CREATE SCHEMA new").await;
        let schema = server.url() + "?options=-csearch_path%3Dnew";
        for (from, to) in [
            (release.unpack("killed.redb", &folder), schema),
            (
                release.unpack("closed.redb", &folder),
                file_url(&folder, "a"),
            ),
            (server.url(), file_url(&folder, "b")),
        ] {
            copy(&from, &to).await.unwrap();
            Program::current().run("read", &to).unwrap();
        }
    }
}

#[tokio::test]
#[ignore = "needs `scripts/releases.sh node`"]
async fn contract_c80_the_latest_release_reads_a_compacted_file_and_a_backup() {
    let (release, folder) = (Release::all().pop().unwrap(), TempDir::new().unwrap());
    let (file, saved) = (
        release.unpack("killed.redb", &folder),
        file_url(&folder, "saved"),
    );
    backup(&file, &saved).await.unwrap();
    release.program().run("read", &saved).unwrap();
    let log = Program::current().run("start", &file).unwrap();
    assert!(log.contains("store compacted"), "{log}");
    release.program().run("read", &file).unwrap();

    // The release has deleted a state, without recording that in the file.
    for is_compacted in [true, false] {
        let log = Program::current().run("start", &file).unwrap();
        assert_eq!(log.contains("store compacted"), is_compacted, "{log}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL and `scripts/releases.sh node`"]
async fn a_second_run_keeps_what_the_first_release_has_written_to_an_unfinished_copy() {
    let (release, folder) = (Release::all().remove(0), TempDir::new().unwrap());
    let server = PostgresServer::new().await;
    let [from, used, unused] = ["from", "used", "unused"].map(|it| file_url(&folder, it));
    write(&from, &states()).await;
    write(&server.url(), &[]).await;
    interrupt_copy_to_file(&from, &used);
    interrupt_copy_to_postgres(&from, &server).await;
    for to in [used, server.url()] {
        release.program().run("write", &to).unwrap();
        assert_fails(copy(&from, &to).await, "earlier release has changed states");
        release.program().run("read-again", &to).unwrap();
    }

    interrupt_copy_to_file(&from, &unused);
    release.program().run("start", &unused).unwrap();
    copy(&from, &unused).await.unwrap();
}

#[tokio::test]
#[ignore = "needs `scripts/releases.sh node`"]
async fn a_backup_refuses_the_file_of_a_running_node_of_the_first_release() {
    let (release, folder) = (Release::all().remove(0), TempDir::new().unwrap());
    let file = file_url(&folder, "data");
    let mut command = release.program().command("write-and-stay");
    command.env("NOEX_STORE", &file).env("NOEX_PORT", "0");
    command.stdout(Stdio::piped()).stderr(Stdio::null());
    let mut node = command.spawn().unwrap();
    let line = BufReader::new(node.stdout.take().unwrap()).lines().next();
    let outcome = backup(&file, &file_url(&folder, "saved")).await;
    node.kill().unwrap();
    node.wait().unwrap();
    assert_eq!(line.unwrap().unwrap(), "written");
    assert_fails(outcome, "does not share its file");
}
