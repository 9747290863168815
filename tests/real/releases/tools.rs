//! Copies, compacts, prints and checks what each release has stored.

use std::process::Command;

use noex_testkit::{PostgresServer, Process};
use serde_json::Value;
use tempfile::TempDir;
use test_stores::wait::TIMEOUT;

use super::program::{Program, Release};
use super::stored::check_whole;
use crate::cli::copy::{interrupt_copy_to_file, interrupt_copy_to_postgres, states, write};
use crate::cli::program::{assert_fails, backup, copy, file_url, noex};
use crate::stores::checking::check_store;

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c80_the_stores_of_each_release_are_copied_whole() {
    for release in Release::all() {
        let folder = TempDir::new().unwrap();
        let server = release.restore().await;
        server.execute("CREATE SCHEMA new").await;
        let schema = server.url() + "?options=-csearch_path%3Dnew";
        for (fixture, from, to) in [
            (
                "killed.redb",
                release.unpack("killed.redb", &folder),
                schema,
            ),
            (
                "closed.redb",
                release.unpack("closed.redb", &folder),
                file_url(&folder, "a"),
            ),
            ("dump.sql", server.url(), file_url(&folder, "b")),
        ] {
            copy(&from, &to).await.unwrap();
            check_whole(&release, fixture, &to).await;
        }
    }
}

#[tokio::test]
#[ignore = "needs the latest release: `scripts/releases.sh node`"]
async fn contract_c80_the_latest_release_reads_a_backup() {
    check_backups(vec![Release::latest()]).await;
}

#[tokio::test]
#[ignore = "needs an older release: `scripts/releases.sh node`"]
async fn contract_c80_older_releases_read_a_backup() {
    check_backups(Release::older()).await;
}

async fn check_backups(releases: Vec<Release>) {
    for release in releases {
        let folder = TempDir::new().unwrap();
        let file = release.unpack("killed.redb", &folder);
        let saved = file_url(&folder, "saved");
        backup(&file, &saved).await.unwrap();
        release.program().run("read", &saved).unwrap();
        if release.has_auxiliary_rows() {
            release.program().run("read-rows use-rows", &saved).unwrap();
            release.program().run("settle-parked", &saved).unwrap();
        }
        if release.has_jobs() {
            release
                .program()
                .run("use-diaries use-jobs", &saved)
                .unwrap();
        }
        if release.has_turns() {
            release.program().run("tenants-use", &saved).unwrap();
        }
    }
}

#[tokio::test]
#[ignore = "needs an older release: `scripts/releases.sh node`"]
async fn contract_c80_the_first_release_reads_a_compacted_file() {
    let release = Release::first();
    let folder = TempDir::new().unwrap();
    let file = release.unpack("killed.redb", &folder);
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
#[ignore = "needs PostgreSQL, and an older release: `scripts/releases.sh node`"]
async fn a_second_run_keeps_what_the_first_release_has_written_to_an_unfinished_copy() {
    let release = Release::first();
    let folder = TempDir::new().unwrap();
    let server = PostgresServer::new().await;
    let [from, used, unused] = ["from", "used", "unused"].map(|name| file_url(&folder, name));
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
#[ignore = "needs an older release: `scripts/releases.sh node`"]
async fn a_backup_refuses_the_file_of_a_running_node_of_the_first_release() {
    let release = Release::first();
    let folder = TempDir::new().unwrap();
    let file = file_url(&folder, "data");
    let mut command = release.program().command("write stay");
    command.env("NOEX_STORE", &file).env("NOEX_PORT", "0");
    let mut node = Process::spawn(&mut command);
    let line = node.read_line(TIMEOUT);
    let outcome = backup(&file, &file_url(&folder, "saved")).await;
    let listed = noex(&["store", "list", &file]).await;
    node.kill();
    assert_eq!(line.unwrap(), "written");
    assert_fails(outcome, "does not share its file");
    assert_fails(listed, "does not share its file");
}

#[tokio::test]
async fn the_files_of_each_release_are_printed_and_checked_without_a_change() {
    for release in Release::all() {
        for name in ["closed.redb", "killed.redb"] {
            let folder = TempDir::new().unwrap();
            let url = release.unpack(name, &folder);
            let bytes = || std::fs::read(folder.path().join(name)).unwrap();
            let before = bytes();
            print_and_check(&url).await;
            assert!(bytes() == before);
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_database_of_each_release_is_printed_and_checked_without_a_change() {
    for release in Release::all() {
        let server = release.restore().await;
        let dump = || {
            let dump = Command::new("pg_dump").arg(server.url()).output().unwrap();
            assert!(dump.status.success(), "{dump:?}");
            // Lines with `\restrict` have a random key.
            let text = String::from_utf8(dump.stdout).unwrap();
            Vec::from_iter(
                text.lines()
                    .filter(|line| !line.contains("restrict "))
                    .map(String::from),
            )
        };
        let before = dump();
        print_and_check(&server.url()).await;
        assert_eq!(dump(), before);
    }
}

async fn print_and_check(url: &str) {
    let list = noex(&["store", "list", url]).await.unwrap();
    assert!(list.lines().count() > 10, "{list}");
    for line in list.lines() {
        let listed: Value = serde_json::from_str(line).unwrap();
        let kind = listed["kind"].as_str().unwrap();
        let key = listed["key"].to_string();
        let shown = noex(&["store", "show", url, kind, &key]).await.unwrap();
        let is_same = shown.starts_with(line.trim_end_matches('}'));
        assert!(is_same && !shown.contains("$invalid"), "{line}\n{shown}");
    }
    let (code, output) = check_store(url);
    assert!(code == 0 && output.contains("format 3: "), "{output}");
}
