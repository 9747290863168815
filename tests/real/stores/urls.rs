//! Tests URLs with blanks or quotes around them.

use std::fs;

use noex_testkit::PostgresServer;
use tempfile::TempDir;

/// Opens a store, closes it, and returns its id.
async fn id_of(url: &str) -> u64 {
    let store = noex_store::open(url).await.unwrap();
    let lease = store.begin_lease().await.unwrap();
    store.close(lease).await.unwrap();
    store.id()
}

#[tokio::test]
async fn a_padded_url_opens_the_same_file() {
    let folder = TempDir::new().unwrap();
    let path = format!("{}/data.redb", folder.path().display());
    let id = id_of(&format!("file:{path} ")).await;
    for url in [
        "file:P",
        "file:P\r",
        " file: P",
        "\"file:P\"",
        "file:'P'",
        "FILE://P",
    ] {
        assert_eq!(id_of(&url.replace('P', &path)).await, id, "{url}");
    }
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 1);
}

#[tokio::test]
async fn a_file_whose_name_really_ends_with_a_blank_is_not_abandoned() {
    let folder = TempDir::new().unwrap();
    let path = format!("{}/data.redb", folder.path().display());
    let plain = format!("file:{path}");
    let padded = format!("file:{path} ");
    let id = id_of(&plain).await;
    fs::rename(&path, format!("{path} ")).unwrap();
    assert_eq!(id_of(&padded).await, id);
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 1);
    assert_ne!(id_of(&plain).await, id);
    assert_eq!(id_of(&padded).await, id);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_padded_url_opens_the_same_database_unless_one_has_the_padded_name() {
    let server = PostgresServer::new().await;
    let url = server.url();
    let id = id_of(&url).await;
    for padded in [format!("{url}\r"), format!("\"{url}\"")] {
        assert_eq!(id_of(&padded).await, id);
    }
    server.execute("CREATE DATABASE \"postgres\r\"").await;
    let other = id_of(&format!("{url}%0D")).await;
    assert_ne!(other, id);
    assert_eq!(id_of(&format!("{url}\r")).await, other);
}
