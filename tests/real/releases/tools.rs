//! Copies, compacts, prints and checks what each release has stored.

use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use super::program::{Program, Release};
use super::stored::check_whole;
use crate::cli::program::{backup, copy, file_url, noex};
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
    let release = Release::latest();
    let folder = TempDir::new().unwrap();
    let file = release.unpack("killed.redb", &folder);
    let saved = file_url(&folder, "saved");
    backup(&file, &saved).await.unwrap();

    let old = release.program();
    old.run("read", &saved).unwrap();
    old.run("read-rows use-rows", &saved).unwrap();
    old.run("settle-parked", &saved).unwrap();
    old.run("use-diaries use-jobs", &saved).unwrap();
    old.run("tenants-use", &saved).unwrap();
}

#[test]
fn a_file_of_the_first_release_is_compacted_once_and_stays_whole() {
    let folder = TempDir::new().unwrap();
    let file = Release::first().unpack("killed.redb", &folder);
    // The release has deleted a state, without recording that in the file.
    for is_compacted in [true, false] {
        let log = Program::current().run("start", &file).unwrap();
        assert_eq!(log.contains("store compacted"), is_compacted, "{log}");
    }
    Program::current().run("read", &file).unwrap();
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
