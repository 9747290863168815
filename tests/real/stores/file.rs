//! Tests the file store with crashes, a full disk, a damaged file, and a second node.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::store::StoreError;
use noex_durable::backend::NO_LEASE;
use tempfile::TempDir;
use test_stores::nodes::Nodes;
use test_stores::protocol::{Event, Order, Plan, Step};
use test_stores::wait::eventually;

use crate::stores::checker::check;
use crate::stores::conformance::{read, row, write_all};
use crate::stores::note::{NoteClient, start_note};
use crate::stores::small_disk::SmallDisk;

fn url_in(folder: impl AsRef<Path>) -> String {
    format!("file:{}/data", folder.as_ref().display())
}

fn nodes_in(folder: impl AsRef<Path>) -> Nodes {
    let plan = Plan {
        min_hosts: 1,
        pause: Duration::from_millis(30),
        ..Plan::default()
    };
    Nodes::new(url_in(folder), plan)
}

#[tokio::test]
#[ignore = "takes long: starts a hundred nodes"]
async fn contract_c65_a_hundred_kills_lose_no_answered_change_and_store_none_by_half() {
    let steps = [
        Step::InHandler,
        Step::BeforeCommit,
        Step::InCommit,
        Step::AfterCommit,
        Step::AfterAnswer,
    ];
    let kill_twenty_times = async |_file| {
        let folder = TempDir::new().unwrap();
        let mut nodes = nodes_in(&folder);
        nodes.plan.can_crash = true;
        for step in steps.repeat(4) {
            let run = nodes.start().await;
            nodes.served(None).await;
            nodes.order(run, Order::CrashAt(step)).await;
            nodes.crashed(&[run]).await;
        }
        check(&mut nodes, &[]).await;
    };
    join_all((0..5).map(kill_twenty_times)).await;
}

#[tokio::test]
#[ignore = "needs mount namespaces"]
async fn contract_c65_calls_wait_while_the_disk_is_full_and_nothing_is_lost() {
    let disk = SmallDisk::new(32 << 20);
    let mut nodes = nodes_in(disk.path());
    let filler = disk.path().join("filler");
    let run = nodes.start().await;
    for (size, is_killed) in [(20_000, false), (200_000, true)] {
        nodes.served(None).await;
        let before = nodes.logged("No space left on device");
        io::copy(&mut io::repeat(1), &mut File::create(&filler).unwrap()).unwrap_err();
        nodes.order(run, Order::Grow(size)).await;
        eventually("a write fails", async || {
            nodes.logged("No space left on device") > before
        })
        .await;
        let error = noex_store::open(&nodes.url).await.unwrap_err();
        assert!(error.to_string().contains("another node"), "{error}");
        if is_killed {
            nodes.kill(run);
        }
        fs::remove_file(&filler).unwrap();
    }
    nodes.fill().await;
    check(&mut nodes, &[]).await;
    assert!(
        !nodes
            .history()
            .iter()
            .any(|it| matches!(it.event, Event::Failed { .. }))
    );
}

#[tokio::test]
async fn contract_c65_a_node_refuses_a_damaged_file_and_leaves_it_unchanged() {
    let folder = TempDir::new().unwrap();
    let mut nodes = nodes_in(&folder);
    let path = folder.path().join("data");
    let other_program = redb::Database::create(&path).unwrap();
    let mut damaged = vec![fs::read(&path).unwrap(), b"garbage".repeat(999), vec![]];
    drop(other_program);
    for mut bytes in crashed_and_closed().await {
        let value = bytes.windows(9).position(|it| it == b"version 2").unwrap();
        damaged.extend([100, value, value & !0xfff].map(|len| bytes[..len].to_vec()));
        bytes[value + 8] ^= 1;
        damaged.push(bytes);
    }
    for bytes in damaged {
        fs::write(&path, &bytes).unwrap();
        let run = nodes.start().await;
        assert_eq!(nodes.ended(&[run]).await.code(), Some(1));
        let log = nodes.log(run);
        assert!(
            log.contains("NOEX_STORE: store damaged") && !log.contains("panicked"),
            "{log}"
        );
        assert!(fs::read(&path).unwrap() == bytes, "{log}");
    }
}

#[tokio::test]
async fn a_changed_byte_is_harmless_or_detected() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("data");
    let latest = row("kind", b"key", 2);
    for intact in crashed_and_closed().await {
        let pages = (4_096..intact.len())
            .step_by(4_096)
            .filter(|it| intact[*it] != 0);
        for position in (0..320).step_by(9).chain(pages.map(|it| it + 2)) {
            let mut bytes = intact.clone();
            // Don't flip bit 0 of byte 9: it marks a commit as complete, and no checksum covers it.
            // See `docs/design/durable-state.md`.
            bytes[position] ^= if position == 9 { 0xfe } else { 1 };
            fs::write(&path, &bytes).unwrap();
            match noex_store::open(&url_in(&folder)).await {
                Ok(store) => {
                    assert_eq!(
                        read(&*store, &latest).await.unwrap(),
                        latest,
                        "byte {position}"
                    );
                    store.close(NO_LEASE).await.unwrap();
                }
                Err(error) => {
                    assert!(
                        matches!(error, StoreError::Damaged(_)),
                        "byte {position}: {error}"
                    );
                    assert!(fs::read(&path).unwrap() == bytes, "byte {position}");
                }
            }
        }
    }
}

/// Returns the contents of a store file twice: as a crash would leave it, and after a clean close.
/// The last commit in the file wrote the data `version 2`.
async fn crashed_and_closed() -> [Vec<u8>; 2] {
    let folder = TempDir::new().unwrap();
    let store = noex_store::open(&url_in(&folder)).await.unwrap();
    write_all(&*store, [row("kind", b"key", 1)]).await;
    let lease = write_all(&*store, [row("kind", b"key", 2)]).await;
    let crashed = fs::read(folder.path().join("data")).unwrap();
    store.close(lease).await.unwrap();
    [crashed, fs::read(folder.path().join("data")).unwrap()]
}

#[tokio::test]
async fn contract_c65_a_second_node_can_use_neither_the_same_file_nor_another_one() {
    let folder = TempDir::new().unwrap();
    let mut nodes = nodes_in(&folder);
    nodes.fill().await;
    let second = nodes.start().await;
    assert_eq!(nodes.ended(&[second]).await.code(), Some(1));
    assert!(
        nodes
            .log(second)
            .contains("another node has this file open")
    );

    nodes.url = "file:other".into();
    let third = nodes.start().await;
    nodes.url = url_in(&folder);
    eventually("it is reported", async || {
        nodes.log(third).contains("wrong_store")
    })
    .await;
    nodes.served(Some(third)).await;
    // Node 1 must not hand its accounts over to the node with the other file, where they would
    // start with empty states.
    nodes.stop(1).await;
    check(&mut nodes, &[]).await;
}

#[tokio::test]
async fn a_node_that_is_stopped_or_dropped_releases_its_file() {
    let folder = TempDir::new().unwrap();
    let dropped = Node::start_local().await;
    let _handle = dropped.open_store(&url_in(&folder)).await.unwrap();
    start_note(&dropped, "a")
        .await
        .replace("kept".into())
        .await
        .unwrap();
    drop(dropped);

    let node = Node::start_local().await;
    let _handle = node.open_store(&url_in(&folder)).await.unwrap();
    let again = node.open_store(&url_in(&folder)).await;
    assert!(matches!(again, Err(StoreError::Invalid(_))));
    assert_eq!(
        start_note(&node, "a")
            .await
            .replace(String::new())
            .await
            .unwrap(),
        "kept"
    );
    node.stop().await;
    File::open(folder.path().join("data"))
        .unwrap()
        .try_lock()
        .unwrap();
}

#[tokio::test]
async fn a_state_that_was_damaged_while_the_file_was_open_is_not_served() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("data.redb");
    let url = format!("file:{}", path.display());
    let node = Node::start_local().await;
    node.open_store(&url).await.unwrap();
    node.stop().await;
    // Write a row with a wrong row checksum through redb. This simulates a damaged page that redb
    // has since rewritten, so that redb's own checksum of the page is valid.
    let database = redb::Database::open(&path).unwrap();
    let transaction = database.begin_write().unwrap();
    let states =
        redb::TableDefinition::<(&[u8], &[u8]), (u64, u64, u32, Option<u64>, &[u8], u32)>::new(
            "noex_state",
        );
    transaction
        .open_table(states)
        .unwrap()
        .insert((&b"k"[..], &[1][..]), (1, 1, 0, None, &[7][..], 0))
        .unwrap();
    transaction.commit().unwrap();
    drop(database);
    let node = Node::start_local().await;
    let store = node.open_store(&url).await.unwrap();
    let error = store.read_as::<u8>("k", [1][..].into()).await.unwrap_err();
    assert!(error.to_string().contains("wrong checksum"), "{error}");
}
