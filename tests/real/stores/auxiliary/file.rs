//! Tests what only a file does with auxiliary rows.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use noex_durable::backend::auxiliary::{AuxiliaryRows, Receipt};
use noex_durable::backend::auxiliary_tables::LogPosition;
use noex_durable::backend::{BackendError, NO_LEASE, StoredTime, Version};
use redb::{Database, ReadableDatabase, ReadableTable, ReadableTableMetadata, TableDefinition};
use tempfile::TempDir;
use test_stores::wait::{TIMEOUT, eventually};

use super::commits::assert_has;
use super::writer::{
    FAR, Reader, Writer, all_rows, commit, deleted, entries, key, message, receipt, receipts,
    removal, sent_rows, to, trim, view, with,
};
use crate::cli::program::file_url;
use crate::stores::conformance::{read, row};

const AUXILIARY: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("noex_further");

fn inode(path: &Path) -> u64 {
    fs::metadata(path).unwrap().ino()
}

pub(super) fn contains(path: &Path, text: &str) -> bool {
    String::from_utf8_lossy(&fs::read(path).unwrap()).contains(text)
}

/// Returns the version of the schema of a closed file, and the number of rows in its auxiliary table.
pub(super) fn layout(path: &Path) -> (u32, Option<u64>) {
    let database = Database::open(path).unwrap();
    let transaction = database.begin_read().unwrap();
    let schema = TableDefinition::<(), (u32, u32)>::new("noex_schema");
    let schema = transaction.open_table(schema).unwrap();
    let rows = transaction.open_table(AUXILIARY).ok();
    let version = schema.get(()).unwrap().unwrap().value().0;
    (version, rows.map(|it| it.len().unwrap()))
}

/// Opens a file that has remains, waits for its compaction, and closes it.
async fn compact(url: &str, path: &Path) {
    let before = inode(path);
    let store = noex_store::open(url).await.unwrap();
    eventually("it is compacted", async || inode(path) != before).await;
    store.close(NO_LEASE).await.unwrap();
}

#[tokio::test]
async fn earlier_releases_can_use_a_file_until_its_first_auxiliary_row() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("a");
    let url = file_url(&folder, "a");
    let key = key("k", b"a");
    with(&url, async |writer| {
        writer.commit(&key, AuxiliaryRows::default()).await;
        assert_has(writer.reader(), &key, &[]).await;
        writer.commit(&key, removal(&message("a", ""))).await;
        writer.purge(FAR).await;
        let twice = commit(writer.next(&key).await, entries([1, 1]));
        writer.write(vec![twice]).await.unwrap_err();
        writer.delete(&key, AuxiliaryRows::default()).await;
    })
    .await;
    assert_eq!(layout(&path), (1, None));
    with(&url, async |writer| writer.commit(&key, view(1, "1")).await).await;
    assert_eq!(layout(&path), (2, Some(1)));
}

#[tokio::test]
async fn earlier_releases_are_kept_out_only_while_a_long_lane_is_indexed_again() {
    let folder = TempDir::new().unwrap();
    let path = |name| folder.path().join(name);
    let key = key("k", b"a");
    let texts = Vec::from_iter((0..200).map(|number| number.to_string()));
    with(&file_url(&folder, "closed"), async |writer| {
        let all = Vec::from_iter(texts.iter().map(|text| (&key, "a", text.as_str())));
        writer.send(&all).await;
        writer.park(&key, "0").await;
        // The copy is the file that a crash would leave.
        fs::copy(path("closed"), path("killed")).unwrap();
    })
    .await;
    assert_eq!(layout(&path("closed")).0, 2);
    assert_eq!(layout(&path("killed")).0, 3);

    with(&file_url(&folder, "killed"), async |writer| {
        assert_eq!(writer.reader().ready(&key, FAR).await, [""; 0]);
        writer.take(&key, "0").await;
        assert_eq!(writer.reader().ready(&key, FAR).await, texts[1..]);
    })
    .await;
    assert_eq!(layout(&path("killed")).0, 2);
}

#[tokio::test]
async fn contract_c69_the_rows_of_a_deleted_state_and_trimmed_entries_leave_the_file() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("data");
    let url = file_url(&folder, "data");
    let kept = key("k", b"kept");
    let secret = key("k", b"secret-key");
    with(&url, async |writer| {
        writer.commit(&kept, all_rows(&kept, 1)).await;
        writer.commit(&secret, all_rows(&secret, 2)).await;
        writer.take(&secret, "sent 2").await;
        writer.commit(&secret, view(1, "\"secret-view\"")).await;
        writer.delete(&secret, trim(3)).await;
        writer.purge(1).await;
    })
    .await;
    let gone = ["secret-view", "timer 2", "sent 2", "entry 2"];
    compact(&url, &path).await;
    assert!(gone.iter().all(|it| !contains(&path, it)));

    // The receipt and the version have the key until they expire.
    assert!(contains(&path, "secret-key"));
    with(&url, async |writer| {
        assert_has(writer.reader(), &kept, &[1]).await;
        assert_eq!(writer.reader().log(&secret).await, (3, 3, vec![]));
        writer.purge(2 * FAR).await;
    })
    .await;
    compact(&url, &path).await;
    assert!(!contains(&path, "secret") && contains(&path, "entry 1"));

    with(&url, async |writer| {
        assert_eq!(writer.reader().log(&secret).await, (3, 3, vec![]));
        writer.commit(&kept, trim(2)).await;
        writer.purge(1).await;
    })
    .await;
    compact(&url, &path).await;
    assert!(!contains(&path, "entry 1"));
    assert_eq!(layout(&path).0, 2);
}

#[tokio::test]
async fn contract_c68_auxiliary_rows_that_change_during_a_compaction_are_kept() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("data");
    let url = file_url(&folder, "data");
    let filler = key("k", b"filler");
    let key = key("k", b"a");
    with(&url, async |writer| {
        let entries = (1..=32).map(|it| (it, vec![0; 256 << 10].into())).collect();
        writer
            .commit(
                &filler,
                AuxiliaryRows {
                    entries,
                    ..AuxiliaryRows::default()
                },
            )
            .await;
        writer.send(&[(&key, "a", "0")]).await;
        writer.delete(&filler, AuxiliaryRows::default()).await;
    })
    .await;
    let before = inode(&path);
    let store = noex_store::open(&url).await.unwrap();
    let writer = Writer::new(&*store).await;
    let mut round = 0;
    let change = async {
        // One more round follows the compaction.
        let mut is_compacted = false;
        while !is_compacted {
            is_compacted = inode(&path) != before;
            let page = writer.reader().messages(&key, 0).await;
            assert!(
                page.len() == 1 && page[0].data == round.to_string(),
                "{page:?}"
            );
            round += 1;
            let mut rows = removal(&page[0]);
            rows.append(&sent_rows([(to(&key), message("a", &round.to_string()))]));
            rows.append(&entries([round]));
            rows.append(&view(round, "1"));
            let commit = commit(row("k", b"a", round), rows);
            assert_eq!(writer.write(vec![commit]).await, Ok(vec![]));
        }
    };
    tokio::time::timeout(TIMEOUT, change).await.unwrap();
    let reader = writer.reader();
    assert_eq!(reader.list("k", false).await.len(), 1);
    assert_eq!(reader.digest(&key).await, Some(round));
    assert_eq!(
        reader.log(&key).await,
        (1, round + 1, Vec::from_iter(1..=round.min(256)))
    );
    // The deletion of a log leaves out one number.
    assert_eq!(reader.log(&filler).await.1, 34);
    assert_eq!(writer.next(&filler).await.version, Version::new(3));
}

#[tokio::test]
async fn handled_expired_and_trimmed_rows_leave_nothing_in_the_table() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("data");
    let url = file_url(&folder, "data");
    with(&url, async |writer| {
        let key = key("k", b"a");
        let count = 4_200;
        let many = (0..count).map(|it| Receipt {
            id: u128::from(it).to_be_bytes(),
            ..receipt(0, 0)
        });
        writer.commit(&key, receipts(many)).await;
        writer.commit(&key, all_rows(&key, 1)).await;
        writer.commit(&key, entries(2..count)).await;
        writer.send(&[(&key, "a", "later")]).await;
        for data in ["timer 1", "sent 1"] {
            writer.fail(&key, data, 5).await;
        }
        for data in ["sent 1", "later"] {
            writer.take(&key, data).await;
        }
        writer.delete(&key, AuxiliaryRows::default()).await;
        writer.delete(&key, trim(count)).await;
        assert_eq!(
            writer
                .store
                .auxiliary()
                .purge(StoredTime::from_millis(2 * FAR))
                .await,
            Ok(true)
        );
        writer.purge(2 * FAR).await;
        assert_eq!(read(writer.store, &row("k", b"a", 0)).await, None);
    })
    .await;
    // Only the highest number of a message and the remnant of the log are left.
    assert_eq!(layout(&path), (2, Some(2)));
}

#[tokio::test]
async fn a_file_that_is_only_read_has_the_auxiliary_rows_of_one_moment() {
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "data");
    let key = key("k", b"a");
    with(&url, async |writer| {
        writer.commit(&key, all_rows(&key, 1)).await;
    })
    .await;
    let assert_reads = async |rows: &dyn noex_durable::backend::pages::Rows| {
        let tables = rows.auxiliary();
        let lease = NO_LEASE;
        assert_has(Reader { tables, lease }, &key, &[1]).await;
        assert!(matches!(
            tables.purge(StoredTime::from_millis(FAR)).await,
            Err(BackendError::BadData(_))
        ));
    };
    assert_reads(&*noex_store::open_to_read(&url).await.unwrap()).await;
    if cfg!(target_os = "linux") {
        with(&url, async |writer| {
            let rows = noex_store::open_to_read(&url).await.unwrap();
            let last = commit(deleted(writer.next(&key).await), trim(2));
            assert_eq!(writer.write(vec![last]).await, Ok(vec![]));
            assert_reads(&*rows).await;
        })
        .await;
    }
}

#[tokio::test]
async fn an_auxiliary_row_with_a_wrong_checksum_is_neither_served_nor_copied() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("a");
    let url = file_url(&folder, "a");
    let key = key("k", b"a");
    with(&url, async |writer| writer.commit(&key, view(1, "1")).await).await;
    // A damaged page that redb has since rewritten has a valid checksum of its own.
    let database = Database::open(&path).unwrap();
    let transaction = database.begin_write().unwrap();
    let mut table = transaction.open_table(AUXILIARY).unwrap();
    let (name, value) = table.pop_first().unwrap().unwrap();
    let damaged_name = name.value().to_vec();
    let mut damaged = value.value().to_vec();
    drop((name, value));
    damaged[0] ^= 1;
    table.insert(&*damaged_name, &*damaged).unwrap();
    drop(table);
    transaction.commit().unwrap();
    drop(database);

    let error = noex_store::copy(&url, &file_url(&folder, "b"), &|_| ()).await;
    assert!(error.unwrap_err().to_string().contains("wrong checksum"));
    with(&url, async |writer| {
        let error = writer
            .store
            .auxiliary()
            .view_digests(std::slice::from_ref(&key))
            .await;
        assert!(error.unwrap_err().to_string().contains("wrong checksum"));
        // The file is opened again for the next request.
        assert_eq!(
            writer
                .reader()
                .page(&key, LogPosition::After(0), 1)
                .await
                .next,
            1
        );
    })
    .await;
}

/// The write is long because of its many rows. Reads that waited for it would find them.
#[tokio::test]
async fn reads_are_answered_during_a_write_and_see_nothing_of_it() {
    let folder = TempDir::new().unwrap();
    with(&file_url(&folder, "data"), async |writer| {
        let key = key("k", b"a");
        let overtakes = async |round: u64| {
            let rows = entries(round * 1_000 + 1..=round * 1_000 + 1_000);
            let write = writer.write(vec![commit(row("k", b"a", round + 1), rows)]);
            let read = writer.reader().page(&key, LogPosition::After(0), 0);
            let (written, page) = tokio::join!(biased; write, read);
            assert!(written == Ok(vec![]) && page.next % 1_000 == 1, "{page:?}");
            page.next == round * 1_000 + 1
        };
        let mut rounds = 0..;
        eventually("a read overtakes a write", async || {
            overtakes(rounds.next().unwrap()).await
        })
        .await;
    })
    .await;
}

#[tokio::test]
async fn contract_c94_a_purge_of_a_file_removes_large_entries_in_steps() {
    let folder = TempDir::new().unwrap();
    with(&file_url(&folder, "data"), async |writer| {
        let entries = (1..=5).map(|number| (number, vec![0; 2 << 20].into()));
        let rows = AuxiliaryRows {
            entries: entries.collect(),
            first: Some(6),
            ..AuxiliaryRows::default()
        };
        writer.commit(&key("k", b"a"), rows).await;

        let tables = writer.reader().tables;
        assert_eq!(tables.purge(StoredTime::ZERO).await, Ok(true));
        assert_eq!(tables.purge(StoredTime::ZERO).await, Ok(false));
    })
    .await;
}
