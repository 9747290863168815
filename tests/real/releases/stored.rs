//! Reads the fixtures of each release, through the store and through their servers.

use std::thread;

use noex_testkit::PostgresServer;
use serde_json::Value;
use tempfile::TempDir;

use super::program::{Program, Release};
use super::readings::check_readings;
use crate::cli::program::{copy, file_url, noex};

const FILES: [&str; 2] = ["closed.redb", "killed.redb"];

/// The start of the year 2200, in milliseconds.
const FAR_FUTURE: u64 = 7_258_118_400_000;

/// Reads and uses all that `release` has written into a `fixture`, which the store at `url` has.
pub(super) async fn check_whole(release: &Release, fixture: &str, url: &str) {
    let current = Program::current();
    current.run("read", url).unwrap();
    let log = current.run("read-again", url).unwrap();
    assert!(!log.contains("migrat"), "{log}");
    if !release.has_auxiliary_rows() {
        return;
    }
    if release.has_turns() {
        check_readings(release, fixture, url).await;
    }
    let failed = waiting(url, "release-inbox", "failed").await;
    let failures = failed[0]["failures"].as_u64().unwrap();
    assert!((1..20).contains(&failures), "{failed:?}");

    current.run("read-rows use-rows", url).unwrap();
    current.run("settle-parked", url).unwrap();
    if release.has_jobs() {
        current.run("use-diaries use-jobs", url).unwrap();
    }

    let timers = waiting(url, "release-account", "timers").await;
    assert_eq!(timers.len(), 1, "{timers:?}");
    assert_eq!(timers[0]["timer"], "future");
    assert_eq!(timers[0]["since"], FAR_FUTURE);
}

/// Returns the messages and timers that wait for a server.
async fn waiting(url: &str, kind: &str, key: &str) -> Vec<Value> {
    let shown = noex(&["store", "show", url, kind, key]).await.unwrap();
    let shown: Value = serde_json::from_str(&shown).unwrap();
    shown["waiting"].as_array().unwrap().clone()
}

/// The nodes mostly wait, so each file has a thread.
#[test]
fn contract_c80_the_files_of_each_release_open_whole() {
    let releases = Release::all();
    thread::scope(|scope| {
        for release in &releases {
            for name in FILES {
                scope.spawn(move || check_file(release, name));
            }
        }
    });
}

#[tokio::main(flavor = "current_thread")]
async fn check_file(release: &Release, name: &str) {
    let folder = TempDir::new().unwrap();
    check_whole(release, name, &release.unpack(name, &folder)).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c80_the_database_of_each_release_opens_whole() {
    for release in Release::all() {
        let server = release.restore().await;
        check_whole(&release, "dump.sql", &server.url()).await;
    }
}

#[test]
fn contract_c80_the_large_values_in_a_file_of_each_release_are_intact() {
    for release in Release::since_seventh() {
        let folder = TempDir::new().unwrap();
        let url = release.unpack("large.redb", &folder);
        Program::current().run("large-values-use", &url).unwrap();
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c80_the_large_values_in_a_database_of_each_release_are_intact() {
    check_dump_and_its_copy("large.sql", "large-values-use").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c80_the_residents_of_each_release_continue_after_their_unread_updates() {
    for log in check_dump_and_its_copy("residents.sql", "residents-use").await {
        // Only an update has this failure.
        assert!(log.contains("the camera is broken"), "{log}");
    }
}

/// Runs `task` on the restored database, and on a copy of that database in a file. Returns the logs.
async fn check_dump_and_its_copy(dump: &str, task: &str) -> Vec<String> {
    let mut logs = Vec::new();
    for release in Release::since_seventh() {
        let server = release.restore_packed(dump).await;
        let folder = TempDir::new().unwrap();
        let file = file_url(&folder, "copy.redb");
        copy(&server.url(), &file).await.unwrap();
        for url in [server.url(), file] {
            logs.push(Program::current().run(task, &url).unwrap());
        }
    }
    logs
}

#[tokio::test]
#[ignore = "needs PostgreSQL, and the latest release: `scripts/releases.sh node`"]
async fn contract_c80_the_latest_release_reads_what_was_migrated_and_written_since() {
    let release = Release::latest();
    let old = release.program();
    let current = Program::current();
    let folder = TempDir::new().unwrap();
    let server = release.restore().await;
    for url in [release.unpack("killed.redb", &folder), server.url()] {
        current.run("read", &url).unwrap();
        old.run("read-again", &url).unwrap();
        current.run("read-again", &url).unwrap();
        current.run("use-rows", &url).unwrap();
        old.run("use-rows", &url).unwrap();
        old.run("settle-parked", &url).unwrap();
        old.run("use-diaries use-jobs", &url).unwrap();
        old.run("tenants-use", &url).unwrap();
    }

    server.execute("CREATE SCHEMA new").await;
    let schema = server.url() + "?options=-csearch_path%3Dnew";
    for url in [file_url(&folder, "new.redb"), schema] {
        current.run("write", &url).unwrap();
        old.run("read-again", &url).unwrap();
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL, and the latest release: `scripts/releases.sh node`"]
async fn contract_c80_the_latest_release_uses_the_auxiliary_rows_of_the_current_code() {
    let old = Release::latest().program();
    let folder = TempDir::new().unwrap();
    let server = PostgresServer::new().await;
    let urls = [file_url(&folder, "new.redb"), server.url()];
    for url in &urls {
        for task in ["write-receipts", "write-failed", "write-rows"] {
            Program::current().run(task, url).unwrap();
        }
    }
    for url in &urls {
        old.run("read-rows use-rows", url).unwrap();
    }
}

/// Unlike the jobs of a fixture, these are recent, so they continue without an operator.
#[test]
#[ignore = "needs the latest release: `scripts/releases.sh node`"]
fn the_latest_release_and_the_current_code_continue_the_jobs_of_each_other() {
    let old = Release::latest().program();
    let new = Program::current();
    for (writer, reader) in [(&old, &new), (&new, &old)] {
        let folder = TempDir::new().unwrap();
        let url = file_url(&folder, "jobs.redb");
        writer.run_and_stay("write-jobs", &url).kill();
        reader.run("use-jobs", &url).unwrap();

        let url = file_url(&folder, "tenants.redb");
        writer.run("tenants-write-summary", &url).unwrap();
        writer.run_and_stay("tenants-write", &url).kill();
        writer.run("write-gradual-resume", &url).unwrap();
        reader.run("tenants-use", &url).unwrap();
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL, and the latest release: `scripts/releases.sh node`"]
async fn contract_c102_the_latest_release_works_on_a_store_with_shapes_and_leaves_them() {
    let old = Release::latest().program();
    let current = Program::current();
    let folder = TempDir::new().unwrap();
    let server = PostgresServer::new().await;
    for url in [file_url(&folder, "data"), server.url()] {
        current.run("write", &url).unwrap();
        let shapes = noex(&["store", "shapes", &url]).await.unwrap();
        assert!(shapes.contains(r#""kind":"till""#), "{shapes}");

        // This task also lists the kinds and the states.
        old.run("read", &url).unwrap();
        assert_eq!(noex(&["store", "shapes", &url]).await, Ok(shapes));
        current.run("read-again", &url).unwrap();
    }
}
