//! Reads the fixtures of each release, through the store and through their servers.

use tempfile::TempDir;

use super::program::{Program, Release};

const FILES: [&str; 2] = ["closed.redb", "killed.redb"];

#[test]
fn contract_c80_the_files_of_each_release_open_whole() {
    for release in Release::all() {
        for name in FILES {
            let folder = TempDir::new().unwrap();
            let url = release.unpack(name, &folder);
            Program::current().run("read", &url).unwrap();
            let log = Program::current().run("read-again", &url).unwrap();
            assert!(!log.contains("migrat"), "{log}");
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c80_the_database_of_each_release_opens_whole() {
    for release in Release::all() {
        let server = release.restore().await;
        Program::current().run("read", &server.url()).unwrap();
        let log = Program::current().run("read-again", &server.url()).unwrap();
        assert!(!log.contains("migrat"), "{log}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL, and `scripts/releases.sh node`"]
async fn contract_c80_the_latest_release_reads_what_was_migrated_and_written_since() {
    let (release, folder) = (Release::all().pop().unwrap(), TempDir::new().unwrap());
    let server = release.restore().await;
    for url in [release.unpack("killed.redb", &folder), server.url()] {
        Program::current().run("read", &url).unwrap();
        release.program().run("read-again", &url).unwrap();
        Program::current().run("read-again", &url).unwrap();
    }

    server.execute("CREATE SCHEMA new").await;
    let file = format!("file:{}/new.redb", folder.path().display());
    for url in [file, server.url() + "?options=-csearch_path%3Dnew"] {
        Program::current().run("write", &url).unwrap();
        release.program().run("read-again", &url).unwrap();
    }
}
