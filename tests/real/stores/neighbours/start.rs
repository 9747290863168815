//! Tests how much of a file a start or a tool reads, and what happens to damage that it does not read.

use std::fmt::Display;
use std::fs;
use std::path::Path;

use noex::store::StoreError;
use noex_durable::backend::{Backend, NO_LEASE, Row, StoredTime};
use tempfile::TempDir;
use test_stores::nodes::Nodes;
use test_stores::protocol::Plan;

use crate::stores::conformance::{row, write_all};

const PAGE: usize = 4_096;

const DAMAGES: [fn(&mut [u8], usize); 4] = [
    // The last row or child is gone.
    |file, page| file[page + 2] = file[page + 2].wrapping_sub(1),
    // A key is another one.
    |file, page| file[page + 500] ^= 1,
    |file, page| file[page..page + PAGE].fill(0),
    // The disk has written a valid page to the wrong place.
    |file, page| file.copy_within(page - PAGE..page, page),
];

fn url_of(path: &Path) -> String {
    format!("file:{}", path.display())
}

fn rows(count: u32, size: usize) -> Vec<Row> {
    let numbered = |number: u32| Row {
        data: Some(vec![number as u8; size].into()),
        due: Some(StoredTime::from_millis(number.into())),
        ..row("kind", &number.to_be_bytes(), 1)
    };
    (0..count).map(numbered).collect()
}

/// Long keys make a deep tree out of few rows.
fn deep_tree() -> Vec<Row> {
    let mut rows = rows(40, 100);
    for row in &mut rows {
        row.key.key = [&[7; 900][..], &row.key.key.0].concat()[..].into();
        row.due = None;
    }
    rows
}

async fn create_closed(path: &Path, rows: &[Row]) {
    let store = noex_store::open(&url_of(path)).await.unwrap();
    let lease = write_all(&*store, rows).await;
    store.close(lease).await.unwrap();
}

/// Returns how many bytes a node has read from all its files when it answers calls.
async fn bytes_read_by_a_start(path: &Path) -> usize {
    let plan = Plan {
        min_hosts: 1,
        ..Plan::default()
    };
    let mut nodes = Nodes::new(url_of(path), plan);
    let run = nodes.start().await;
    nodes.served(None).await;
    let id = nodes.running[&run].process.pid();
    let bytes = bytes_read_by(id);
    nodes.stop(run).await;
    bytes
}

fn bytes_read_by(process: impl Display) -> usize {
    let counters = fs::read_to_string(format!("/proc/{process}/io")).unwrap();
    let bytes = counters.lines().find_map(|it| it.strip_prefix("rchar: "));
    bytes.unwrap().parse().unwrap()
}

/// Reads as a tool does, on the calling thread.
async fn read_as_tool(path: &Path, rows: &[Row]) -> Result<Vec<Row>, StoreError> {
    let keys: Vec<_> = rows.iter().map(|row| row.key.clone()).collect();
    let reader = noex_store::open_to_print(&url_of(path)).await?;
    reader.read_existing(&keys).await
}

/// Returns `false` if the rows can't be read. They must be neither different nor missing.
async fn is_served(store: &dyn Backend, rows: &[Row], case: &str) -> bool {
    let keys: Vec<_> = rows.iter().map(|row| row.key.clone()).collect();
    match store.read(&keys).await {
        Ok(stored) => {
            for (stored, row) in stored.iter().zip(rows) {
                assert!(stored.as_ref().is_some_and(|it| it.row == *row), "{case}");
            }
            true
        }
        Err(error) => {
            assert!(error.to_string().contains("damaged"), "{case}: {error}");
            false
        }
    }
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
async fn contract_c79_a_start_with_ten_times_the_data_reads_less_than_twice_as_much() {
    let folder = TempDir::new().unwrap();
    let small = folder.path().join("small");
    let large = folder.path().join("large");
    create_closed(&small, &rows(300, 3_000)).await;
    create_closed(&large, &rows(3_000, 3_000)).await;
    // The second start follows the stop of a node.
    for _ in 0..2 {
        let few = bytes_read_by_a_start(&small).await;
        let many = bytes_read_by_a_start(&large).await;
        assert!(many < 2 * few, "{few} and {many} bytes");
    }
}

#[tokio::test]
#[ignore = "takes long: writes a file of 90 MB; needs /proc"]
async fn contract_c79_a_start_after_a_crash_reads_the_file_once() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("data");
    let crashed = folder.path().join("crashed");
    // Each row needs a page of 128 KiB, so that together they don't fit into the cache.
    let rows = rows(700, 64 << 10);
    let size = rows.len() * (128 << 10);
    let store = noex_store::open(&url_of(&path)).await.unwrap();
    for some in rows.chunks(100) {
        write_all(&*store, some).await;
    }
    assert!(is_served(&*store, &rows[..50], "before the crash").await);
    fs::copy(&path, &crashed).unwrap();

    let read = bytes_read_by_a_start(&crashed).await;
    assert!((size..size + size / 10).contains(&read), "{read} of {size}");
    fs::copy(&path, &crashed).unwrap();
    let repaired = noex_store::open(&url_of(&crashed)).await.unwrap();
    // The repair has had these rows in its cache last.
    assert!(is_served(&*repaired, &rows[650..], "after the crash").await);
}

#[tokio::test]
async fn contract_c79_a_damaged_page_is_neither_served_nor_missing_nor_written_again() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("data");
    let rows = deep_tree();
    create_closed(&path, &rows).await;
    let intact = fs::read(&path).unwrap();
    let mut found_after_the_start = 0;
    for page in (PAGE..intact.len()).step_by(PAGE) {
        if intact[page] == 0 {
            continue;
        }
        for (number, damage) in DAMAGES.iter().enumerate() {
            let case = format!("damage {number} at byte {page}");
            let mut bytes = intact.clone();
            damage(&mut bytes, page);
            fs::write(&path, &bytes).unwrap();
            let store = match noex_store::open(&url_of(&path)).await {
                Ok(store) => store,
                Err(error) => {
                    assert!(matches!(error, StoreError::Damaged(_)), "{case}: {error}");
                    assert!(fs::read(&path).unwrap() == bytes, "{case}");
                    continue;
                }
            };
            let latest = change_some(&*store, &rows).await;
            let is_harmless = is_served(&*store, &latest, &case).await;
            store.close(NO_LEASE).await.unwrap();
            if !is_harmless {
                found_after_the_start += 1;
                let error = noex_store::open(&url_of(&path)).await.unwrap_err();
                assert!(matches!(error, StoreError::Damaged(_)), "{case}: {error}");
            }
        }
    }
    assert!(found_after_the_start >= 20, "{found_after_the_start}");
}

/// Tries to write each fifth row, which copies most pages. Returns the rows that the store has then.
async fn change_some(store: &dyn Backend, rows: &[Row]) -> Vec<Row> {
    let mut changed = rows.to_vec();
    let mut commits = Vec::new();
    for row in changed.iter_mut().step_by(5) {
        row.version = row.version.next();
        commits.push(row.clone().into());
    }
    if let Ok(lease) = store.begin_lease().await
        && let Ok(refused) = store.write(lease, commits.into()).await
    {
        assert_eq!(refused, []);
        return changed;
    }
    rows.to_vec()
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
async fn a_tool_reads_little_of_a_large_file_to_show_one_state() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("data");
    let rows = rows(3_000, 3_000);
    create_closed(&path, &rows).await;

    let mut node = None;
    for case in ["closed", "in use"] {
        let before = bytes_read_by("thread-self");
        assert_eq!(read_as_tool(&path, &rows[..1]).await.unwrap(), rows[..1]);
        let bytes = bytes_read_by("thread-self") - before;
        assert!(bytes < 1 << 20, "{case}: {bytes} bytes");
        if node.is_none() {
            node = Some(noex_store::open(&url_of(&path)).await.unwrap());
        }
    }
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs a file that its node shares")]
async fn a_tool_neither_shows_nor_skips_a_damaged_page() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("data");
    let rows = deep_tree();
    create_closed(&path, &rows).await;

    for is_in_use in [false, true] {
        let _node = match is_in_use {
            true => Some(noex_store::open(&url_of(&path)).await.unwrap()),
            false => None,
        };
        let intact = fs::read(&path).unwrap();
        let mut found = 0;
        for page in (PAGE..intact.len()).step_by(PAGE) {
            for damage in DAMAGES.iter().filter(|_| intact[page] != 0) {
                let mut bytes = intact.clone();
                damage(&mut bytes, page);
                fs::write(&path, &bytes).unwrap();
                match read_as_tool(&path, &rows).await {
                    Ok(read) => assert!(read == rows, "at byte {page}"),
                    Err(StoreError::Damaged(_)) => found += 1,
                    Err(error) => panic!("at byte {page}: {error}"),
                }
            }
        }
        fs::write(&path, intact).unwrap();
        assert!(found >= 40, "{found}");
    }
}

/// The node reuses the pages of the commits that a tool has seen while it opened the file.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs a file that its node shares")]
async fn a_tool_finds_no_damage_while_the_node_commits() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("data");
    let rows = deep_tree();
    create_closed(&path, &rows).await;
    let store = noex_store::open(&url_of(&path)).await.unwrap();

    let commits = tokio::spawn(async move {
        for version in 1..500 {
            write_all(&*store, [row("busy", b"key", version)]).await;
        }
        store
    });
    while !commits.is_finished() {
        assert!(read_as_tool(&path, &rows).await.unwrap() == rows);
    }
    commits.await.unwrap();
}
