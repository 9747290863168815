//! Tests that copies and backups have the auxiliary rows.

use std::cell::Cell;
use std::fs::File;
use std::ops::Bound::Unbounded;
use std::pin::pin;

use noex_durable::backend::NO_LEASE;
use noex_durable::backend::auxiliary::{AuxiliaryRows, Receipt};
use noex_store::{CopyError, Progress, Step};
use noex_testkit::PostgresServer;
use tempfile::TempDir;
use test_stores::wait::eventually;

use super::file::{contains, layout};
use super::writer::{
    FAR, Reader, SLOT, Writer, all_rows, entries, key, receipt, receipts, trim, view, with,
};
use crate::cli::program::file_url;

const KIND: &str = "kind";
const NAMES: [&[u8]; 4] = [b"", b"\0", b"deleted", b"\xff"];

async fn write_all_sorts(url: &str) {
    with(url, fill).await;
}

/// Writes rows of each sort. The receipts and the entries fill more than a page.
async fn fill(writer: &Writer<'_>) {
    let [a, b, deleted, last] = NAMES.map(|it| key(KIND, it));
    for key in [&a, &b, &deleted, &last] {
        let mut rows = all_rows(key, 1);
        rows.append(&all_rows(key, 2));
        writer.commit(key, rows).await;
    }
    let many = (3..=255).flat_map(|id| [0, 1].map(|part| receipt(id, part)));
    writer
        .commit(&a, receipts(many.map(|it| Receipt { reply: None, ..it })))
        .await;
    let mut rows = entries(3..400);
    rows.entries[0].1 = "trimmed-secret".into();
    rows.append(&trim(4));
    rows.append(&view(9, r#"{"z":1,"a":[2]}"#));
    writer.commit(&b, rows).await;
    writer.park(&a, "sent 1").await;
    writer.fail(&last, "sent 1", 5).await;
    writer.delete(&deleted, trim(3)).await;
}

/// Returns all that can be read of the rows of [`fill`].
async fn contents(url: &str) -> Vec<String> {
    let rows = noex_store::open_to_read(url).await.unwrap();
    let tables = rows.auxiliary();
    let lease = NO_LEASE;
    let reader = Reader { tables, lease };
    let mut all = vec![
        format!("{:?}", reader.list(KIND, false).await),
        format!("{:?}", reader.list(KIND, true).await),
        format!("{:?}", reader.scan(KIND, &[SLOT], FAR).await),
        format!("{:?}", reader.backlog(KIND, FAR).await),
        format!("{:?}", reader.views(KIND, Unbounded, 9).await),
    ];
    for key in NAMES.map(|it| key(KIND, it)) {
        let calls = Vec::from_iter((0..=255).map(|id| (key.clone(), [id; 16])));
        all.push(format!("{:?}", tables.receipts(&calls).await.unwrap()));
        all.push(format!("{:?}", reader.messages(&key, FAR).await));
        all.push(format!("{:?}", reader.log(&key).await));
    }
    all
}

async fn copy(from: &str, to: &str) -> Result<u64, CopyError> {
    noex_store::copy(from, to, &|_| ()).await
}

/// Drops a copy after its first page of auxiliary rows, changes the source, and copies again.
async fn copy_with_interruption(from: &str, to: &str) {
    let has_begun = Cell::new(false);
    let report = |it: Progress| has_begun.set(has_begun.get() || it.step == Step::CopyingAuxiliary);
    {
        let mut run = pin!(noex_store::copy(from, to, &report));
        std::future::poll_fn(|cx| {
            assert!(run.as_mut().poll(cx).is_pending());
            match has_begun.get() {
                true => std::task::Poll::Ready(()),
                false => std::task::Poll::Pending,
            }
        })
        .await;
    }
    if let Some(path) = to.strip_prefix("file:") {
        let is_closed = async || File::open(path).unwrap().try_lock_shared().is_ok();
        eventually("the target is closed", is_closed).await;
    }
    let error = noex_store::open_to_read(to).await.err().unwrap();
    assert!(error.to_string().contains("unfinished copy"), "{error}");
    with(from, async |writer| {
        let key = key(KIND, NAMES[0]);
        writer.purge(2 * FAR).await;
        writer
            .commit(&key, receipts([receipt(1, 0), receipt(3, 0)]))
            .await;
    })
    .await;
    copy(from, to).await.unwrap();
}

async fn assert_is_copy(from: &str, to: &str) {
    assert_eq!(contents(to).await, contents(from).await);
    // A finished copy is recognized.
    copy(from, to).await.unwrap();
    with(to, async |writer| {
        let key = key(KIND, NAMES[1]);
        writer.send(&[(&key, "a", "new")]).await;
        let all = writer.reader().list(KIND, false).await;
        let newest = all.iter().max_by_key(|it| it.1.id.number).unwrap();
        assert_eq!(newest.1.data, "new");
        writer.take(&key, "new").await;
    })
    .await;
}

/// A copy has no deleted states, so its first purge removes their trims.
async fn assert_deleted_log_goes_on(url: &str) {
    with(url, async |writer| {
        writer.purge(1).await;
        let log = writer.reader().log(&key(KIND, NAMES[2])).await;
        assert_eq!(log, (3, 3, vec![]));
    })
    .await;
}

#[tokio::test]
async fn contract_c68_a_backup_and_a_continued_copy_have_all_auxiliary_rows() {
    let folder = TempDir::new().unwrap();
    let [from, saved, to] = ["from", "saved", "to"].map(|it| file_url(&folder, it));
    with(&from, async |writer| {
        fill(writer).await;
        if cfg!(target_os = "linux") {
            noex_store::backup(&from, &saved, &|_| ()).await.unwrap();
        }
    })
    .await;
    noex_store::backup(&from, &saved, &|_| ()).await.unwrap();
    assert_eq!(contents(&saved).await, contents(&from).await);
    assert!(!contains(&folder.path().join("saved"), "trimmed-secret"));
    assert_eq!(layout(&folder.path().join("saved")).0, 2);

    copy_with_interruption(&from, &to).await;
    assert_eq!(contents(&to).await, contents(&from).await);
    let again = file_url(&folder, "again");
    copy(&to, &again).await.unwrap();
    assert_is_copy(&to, &again).await;
    assert_deleted_log_goes_on(&again).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c68_auxiliary_rows_go_from_a_file_to_postgres_and_back() {
    let folder = TempDir::new().unwrap();
    let server = PostgresServer::new().await;
    server
        .execute("CREATE SCHEMA other; CREATE SCHEMA continued")
        .await;
    let schema = |name| format!("{}?options=-csearch_path%3D{name}", server.url());
    let [first, last] = ["first", "last"].map(|it| file_url(&folder, it));
    write_all_sorts(&first).await;
    for stores in [&first, &server.url(), &schema("other"), &last].windows(2) {
        copy(stores[0], stores[1]).await.unwrap();
        assert_eq!(contents(stores[1]).await, contents(&first).await);
    }
    assert_is_copy(&first, &server.url()).await;
    assert_deleted_log_goes_on(&server.url()).await;
    assert_deleted_log_goes_on(&last).await;
    copy_with_interruption(&first, &schema("continued")).await;
    assert_eq!(contents(&schema("continued")).await, contents(&first).await);
}

#[tokio::test]
async fn a_target_with_other_auxiliary_rows_is_refused_unchanged() {
    let folder = TempDir::new().unwrap();
    let [from, same_states, no_states] = ["a", "b", "c"].map(|it| file_url(&folder, it));
    let key = key(KIND, NAMES[0]);
    with(&from, async |writer| {
        writer.commit(&key, entries([1])).await;
    })
    .await;
    with(&same_states, async |writer| {
        writer.commit(&key, entries([1, 2])).await;
    })
    .await;
    with(&no_states, async |writer| {
        writer.delete(&key, entries([1])).await;
    })
    .await;
    for to in [&same_states, &no_states] {
        let before = contents(to).await;
        assert!(matches!(
            copy(&from, to).await,
            Err(CopyError::TargetHasStates)
        ));
        assert_eq!(contents(to).await, before);
    }
}

#[tokio::test]
async fn the_copy_of_a_file_without_auxiliary_rows_suits_earlier_releases() {
    let folder = TempDir::new().unwrap();
    let [from, to] = ["from", "to"].map(|it| file_url(&folder, it));
    with(&from, async |writer| {
        writer
            .commit(&key(KIND, b"a"), AuxiliaryRows::default())
            .await;
    })
    .await;
    assert_eq!(copy(&from, &to).await.unwrap(), 1);
    assert_eq!(layout(&folder.path().join("to")), (1, None));
}
