//! Tests that the bytes of deleted states leave the file, and that nothing else does.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::path::Path;
use std::time::Duration;

use noex_durable::backend::{Backend, Key, LeaseId, NO_LEASE, Row, Scan, StoredTime};
use tempfile::TempDir;
use test_stores::nodes::Nodes;
use test_stores::protocol::{Event, Plan};
use test_stores::wait::{TIMEOUT, eventually};

use crate::cli::program::file_url;
use crate::stores::checker::check;
use crate::stores::conformance::{read, row, write_all};

fn state(name: &str, number: usize, size: usize) -> Row {
    Row {
        due: Some(StoredTime::from_millis(number as u64)),
        data: Some(format!("{name}-data").repeat(size / 10).into()),
        ..row("kind", format!("{number:05}-{name}-key").as_bytes(), 1)
    }
}

fn deletion(row: &Row) -> Row {
    Row {
        version: row.version.next(),
        data: None,
        ..row.clone()
    }
}

fn contains(path: &Path, text: &str) -> bool {
    String::from_utf8_lossy(&fs::read(path).unwrap()).contains(text)
}

fn inode(path: &Path) -> u64 {
    fs::metadata(path).unwrap().ino()
}

async fn assert_has(store: &dyn Backend, rows: &[Row]) {
    let keys: Vec<Key> = rows.iter().map(|it| it.key.clone()).collect();
    let stored = store.read(&keys).await.unwrap().into_iter();
    assert!(Vec::from_iter(stored.map(|it| it.unwrap().row)) == rows);
    for due_by in [None, Some(1 << 60)] {
        let scan = Scan {
            kind: "kind".into(),
            due_by: due_by.map(StoredTime::from_millis),
            after: None,
            limit: usize::MAX,
        };
        assert_eq!(store.scan(&scan).await.unwrap().len(), rows.len());
    }
}

/// Writes a closed file with these states and a deleted one, so that it is compacted when it opens.
async fn write_with_remains(url: &str, rows: &[Row]) {
    let store = noex_store::open(url).await.unwrap();
    let secret = state("secret", 0, 50);
    write_all(&*store, [rows, std::slice::from_ref(&secret)].concat()).await;
    write_all(&*store, [deletion(&secret)]).await;
    store.close(NO_LEASE).await.unwrap();
}

#[tokio::test]
async fn only_its_owner_can_read_a_new_file() {
    let folder = TempDir::new().unwrap();
    let draft = File::create(folder.path().join("crashed.noex-new")).unwrap();
    draft
        .set_permissions(Permissions::from_mode(0o644))
        .unwrap();
    for name in ["new", "crashed"] {
        noex_store::open(&file_url(&folder, name)).await.unwrap();
        let mode = fs::metadata(folder.path().join(name)).unwrap().mode();
        assert_eq!(mode & 0o777, 0o600, "{name}");
    }
}

#[tokio::test]
async fn contract_c65_the_keys_the_data_and_the_space_of_deleted_states_leave_the_file() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("data");
    drop(noex_store::open(&file_url(&folder, "data")).await.unwrap());
    fs::set_permissions(&path, Permissions::from_mode(0o640)).unwrap();
    let other = rustix::process::geteuid().is_root().then_some(65_534);
    chown(&path, other, other).unwrap();
    symlink(&path, folder.path().join("link")).unwrap();
    let url = file_url(&folder, "link");
    let store = noex_store::open(&url).await.unwrap();
    let kept = Vec::from_iter((0..500).map(|it| state("kept", it, 50)));
    let secrets = Vec::from_iter((0..500).map(|it| state("secret", it, 20_000)));
    let lease = write_all(&*store, [&kept[..], &secrets].concat()).await;
    let old = File::open(&path).unwrap();
    assert!(contains(&path, "secret-key") && old.metadata().unwrap().len() > 8 << 20);
    let deletions = secrets.iter().map(deletion).map(Into::into).collect();
    assert_eq!(store.write(lease, deletions).await, Ok(vec![]));

    let old_inode = old.metadata().unwrap().ino();
    eventually("it is compacted", async || inode(&path) != old_inode).await;
    assert_has(&*store, &kept).await;
    let new = fs::metadata(&path).unwrap();
    assert!(!contains(&path, "secret") && new.len() < 2 << 20, "{new:?}");
    assert_eq!(new.mode() & 0o777, 0o640);
    let before = old.metadata().unwrap();
    assert_eq!((new.uid(), new.gid()), (before.uid(), before.gid()));
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 2);
    let error = noex_store::open(&url).await.unwrap_err();
    assert!(error.to_string().contains("another node"), "{error}");

    assert_eq!(store.write(lease, [].into()).await, Ok(vec![]));
    store.close(lease).await.unwrap();
    let again = noex_store::open(&url).await.unwrap();
    assert_eq!(again.id(), store.id());
    assert_eq!(again.begin_lease().await, Ok(LeaseId::new(lease.get() + 1)));
    assert_eq!(inode(&path), new.ino());
}

#[tokio::test]
async fn contract_c65_changes_during_a_compaction_are_kept() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("data");
    let url = file_url(&folder, "data");
    let rows = Vec::from_iter((0..400).map(|it| state("kept", it, 30_000)));
    write_with_remains(&url, &rows).await;
    let mut rows: BTreeMap<_, _> = rows.into_iter().enumerate().collect();
    let old = File::open(&path).unwrap();
    let store = noex_store::open(&url).await.unwrap();
    let lease = store.begin_lease().await.unwrap();
    let change = async {
        let mut round = 0;
        while inode(&path) == old.metadata().unwrap().ino() {
            let mut changes = vec![state("new", round, 50)];
            rows.insert(1_000 + round, changes[0].clone());
            changes.extend(rows.remove(&(2 * round + 1)).as_ref().map(deletion));
            let changed = rows.get_mut(&(round % 200 * 2)).unwrap();
            (changed.version, changed.due) = (
                changed.version.next(),
                Some(StoredTime::from_millis(rand::random::<u32>().into())),
            );
            changes.push(changed.clone());
            changes.sort_by(|a, b| a.key.cmp(&b.key));
            assert_eq!(
                store
                    .write(lease, changes.into_iter().map(Into::into).collect())
                    .await,
                Ok(vec![])
            );
            round += 1;
        }
    };
    tokio::time::timeout(TIMEOUT, change).await.unwrap();
    let rows = Vec::from_iter(rows.into_values());
    assert_has(&*store, &rows).await;
    store.close(lease).await.unwrap();

    // States that were deleted during the first compaction leave with the second one.
    let store = noex_store::open(&url).await.unwrap();
    let mut seen = None;
    eventually("the deleted key is gone", async || {
        let now = Some(inode(&path));
        std::mem::replace(&mut seen, now) != now && !contains(&path, "00001-kept")
    })
    .await;
    assert_has(&*store, &rows).await;
}

#[tokio::test]
async fn contract_c65_a_kill_during_a_compaction_loses_nothing_and_calls_do_not_fail() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("data");
    let url = file_url(&folder, "data");
    let filler = |number: usize| Row {
        key: row("filler", &number.to_be_bytes(), 1).key,
        ..state("kept", number, 100_000)
    };
    let rows = Vec::from_iter((0..100).map(filler));
    write_with_remains(&url, &rows).await;
    let plan = Plan {
        min_hosts: 1,
        pause: Duration::from_millis(20),
        ..Plan::default()
    };
    let mut nodes = Nodes::new(url.clone(), plan);
    let draft = path.with_extension("noex-new");
    for size in [0, 2 << 20, 8 << 20] {
        let _none_yet = fs::remove_file(&draft);
        let run = nodes.start().await;
        eventually("the compaction has come this far", async || {
            let has_ended = (1..=run).any(|it| nodes.log(it).contains("store compacted"));
            has_ended || fs::metadata(&draft).is_ok_and(|it| it.len() > size)
        })
        .await;
        nodes.kill(run);
    }
    let run = nodes.start().await;
    nodes.served(None).await;
    eventually("the draft is gone", async || !draft.exists()).await;
    nodes.served(None).await;
    let mut events = nodes.history().iter();
    assert!(!events.any(|it| matches!(it.event, Event::Failed { .. })));
    nodes.kill(run);
    assert!(!contains(&path, "secret"));

    // The checker only knows accounts.
    let store = noex_store::open(&url).await.unwrap();
    for row in &rows {
        assert!(read(&*store, row).await.as_ref() == Some(row));
    }
    write_all(&*store, Vec::from_iter(rows.iter().map(deletion))).await;
    store.close(NO_LEASE).await.unwrap();
    check(&mut nodes, &[]).await;
}

#[tokio::test]
async fn a_compaction_that_fails_leaves_the_store_in_use() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("data");
    let url = file_url(&folder, "data");
    let rows = [state("kept", 0, 50)];
    write_with_remains(&url, &rows).await;
    let before = inode(&path);
    let assert_works = async || {
        let store = noex_store::open(&url).await.unwrap();
        write_all(&*store, []).await;
        assert_has(&*store, &rows).await;
        store.close(NO_LEASE).await.unwrap();
        assert_eq!(inode(&path), before);
    };
    fs::create_dir(path.with_extension("noex-new")).unwrap();
    assert_works().await;
    fs::remove_dir(path.with_extension("noex-new")).unwrap();

    // A compaction would drop a table that a later release has added.
    let database = redb::Database::open(&path).unwrap();
    let transaction = database.begin_write().unwrap();
    let table = redb::TableDefinition::<u8, u8>::new("noex_later");
    transaction.open_table(table).unwrap();
    transaction.commit().unwrap();
    drop(database);
    assert_works().await;
}
