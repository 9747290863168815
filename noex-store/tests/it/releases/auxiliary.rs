//! Runs release 0.1.0 on a file with auxiliary rows.

use tempfile::TempDir;

use super::program::Release;
use crate::auxiliary::{contents, write_all_sorts};
use crate::cli::file_url;

/// It does not read the version of the schema, so it can't refuse the file.
#[tokio::test]
#[ignore = "needs `scripts/releases.sh node`"]
async fn the_first_release_keeps_the_auxiliary_rows_of_a_file() {
    let release = Release::first();
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "data");
    write_all_sorts(&url).await;
    let before = contents(&url).await;
    release.program().run("write", &url).unwrap();
    // The file is compacted when it is opened next.
    let store = noex_store::open(&url).await.unwrap();
    store.close(0).await.unwrap();
    assert_eq!(contents(&url).await, before);
}
