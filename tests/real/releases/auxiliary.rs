//! Runs releases on stores with rows that they don't know.

use noex_durable::backend::NO_LEASE;
use noex_testkit::PostgresServer;
use tempfile::TempDir;
use test_stores::wait::eventually;

use super::program::Release;
use crate::cli::program::file_url;
use crate::stores::auxiliary::{contents, write_all_sorts};
use crate::stores::crashed_jobs::{printed, start};

/// It does not read the version of the schema, so it can't refuse the file.
#[tokio::test]
#[ignore = "needs an older release: `scripts/releases.sh node`"]
async fn the_first_release_keeps_the_auxiliary_rows_of_a_file() {
    let release = Release::first();
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "data");
    write_all_sorts(&url).await;
    let before = contents(&url).await;
    release.program().run("write", &url).unwrap();
    // The file is compacted when it is opened next.
    let store = noex_store::open(&url).await.unwrap();
    store.close(NO_LEASE).await.unwrap();
    assert_eq!(contents(&url).await, before);
}

#[tokio::test]
#[ignore = "needs PostgreSQL, and an older release: `scripts/releases.sh node`"]
async fn jobs_keep_their_steps_while_a_release_without_jobs_uses_their_store() {
    let folder = TempDir::new().unwrap();
    let server = PostgresServer::new().await;
    for url in [file_url(&folder, "data"), server.url()] {
        let mut old = start(&url, "hang");
        eventually("all jobs hang", async || printed(&old, "second").len() == 4).await;
        old.kill();
        let release = Release::second().program();
        release.run("write", &url).unwrap();
        release.run("read-again", &url).unwrap();

        let new = start(&url, "healthy");
        eventually("all jobs end", async || !printed(&new, "done").is_empty()).await;
        assert_eq!(printed(&new, "first").len(), 0);
        assert_eq!(printed(&new, "second"), printed(&old, "second"));
    }
}
