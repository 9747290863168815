//! Tests how much of a file a start reads, and what happens to damage that it does not read.

use std::fs;
use std::path::Path;

use noex::store::StoreError;
use noex_durable::backend::{Backend, NO_LEASE, Row, StoredTime};
use tempfile::TempDir;
use test_stores::nodes::Nodes;
use test_stores::protocol::Plan;

use crate::stores::conformance::{row, write_all};

const PAGE: usize = 4_096;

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
    let counters = fs::read_to_string(format!("/proc/{id}/io")).unwrap();
    nodes.stop(run).await;
    let bytes = counters.lines().find_map(|it| it.strip_prefix("rchar: "));
    bytes.unwrap().parse().unwrap()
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
    // Long keys make a deep tree out of few rows.
    let mut rows = rows(40, 100);
    for row in &mut rows {
        row.key.key = [&[7; 900][..], &row.key.key.0].concat()[..].into();
        row.due = None;
    }
    create_closed(&path, &rows).await;
    let intact = fs::read(&path).unwrap();
    let damages: [fn(&mut [u8], usize); 4] = [
        // The last row or child is gone.
        |file, page| file[page + 2] = file[page + 2].wrapping_sub(1),
        // A key is another one.
        |file, page| file[page + 500] ^= 1,
        |file, page| file[page..page + PAGE].fill(0),
        // The disk has written a valid page to the wrong place.
        |file, page| file.copy_within(page - PAGE..page, page),
    ];
    let mut found_after_the_start = 0;
    for page in (PAGE..intact.len()).step_by(PAGE) {
        if intact[page] == 0 {
            continue;
        }
        for (number, damage) in damages.iter().enumerate() {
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
