//! Tests that PostgreSQL stores only the changes of large states, and that no reader notices.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use noex_core::codec::{decode_value, encode_value};
use noex_durable::backend::auxiliary::AuxiliaryRows;
use noex_durable::backend::{Commit, Replacement, Row, Scan, StartRead};
use noex_testkit::{PgBouncer, PostgresServer};
use serde::{Deserialize, Serialize};
use tempfile::TempDir;
use test_stores::wait::eventually;

use crate::cli::program::{assert_fails, copy, file_url, noex};
use crate::stores::conformance::{conforms, read, row};
use crate::stores::postgres_auxiliary::{Writer, all_rows, view};

const PATCHED: &str = "noex_state WHERE base IS NOT NULL";

pub(crate) async fn turn(url: &str, switch: &str) -> Result<String, String> {
    noex(&["store", "patches", url, switch]).await
}

#[derive(Serialize, Deserialize)]
struct Cart {
    count: u64,
    items: Vec<String>,
    prices: HashMap<String, u64>,
}

impl Cart {
    fn new() -> Self {
        let name = |number| format!("article number {number}");
        Self {
            count: 127,
            items: (0..500).map(name).collect(),
            prices: (0..500).map(name).zip(0..).collect(),
        }
    }

    fn row(&self, kind: &str, version: u64) -> Row {
        Row {
            data: Some(encode_value(self).unwrap()),
            ..row(kind, b"\x01", version)
        }
    }

    /// Changes the state, and returns its row.
    fn next(&mut self, kind: &str, version: u64) -> Row {
        self.count += 1;
        self.row(kind, version)
    }
}

/// Writes a row, and checks what a reader gets.
async fn store(writer: &Writer, row: &Row) {
    let commits: Arc<[Commit]> = [row.clone().into()].into();
    let refused = writer.store.write(writer.lease, commits).await;
    assert_eq!(refused, Ok(vec![]));
    assert_is_stored(writer, row).await;
}

async fn assert_is_stored(writer: &Writer, row: &Row) {
    assert!(read(&*writer.store, row).await.as_ref() == Some(row));
    let keys = [row.key.clone()];
    let starts = [StartRead {
        key: row.key.clone(),
        has_log: true,
        has_view: true,
        calls: [].into(),
    }];
    let (mut stored, _) = writer.store.read_for_starts(&keys, &starts).await.unwrap();
    assert!(stored.remove(0).unwrap().row == *row);
    let scan = Scan {
        kind: Arc::clone(&row.key.kind),
        due_by: None,
        after: None,
        limit: 1,
    };
    let listed = writer.store.scan(&scan).await.unwrap();
    let info = row.info();
    assert_eq!(listed.first(), row.data.as_ref().and(Some(&info)));
}

/// Returns a number that changes whenever the server writes a large value.
fn last_large_value(server: &PostgresServer) -> String {
    let table = "SELECT reltoastrelid::regclass FROM pg_class WHERE relname = 'noex_state'";
    server.psql(&format!("SELECT max(chunk_id) FROM {}", server.psql(table)))
}

#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn only_the_changes_of_a_large_state_are_written() {
    let server = PostgresServer::new().await;
    let pooler = PgBouncer::start(&server, 1).await;
    assert_fails(turn(&server.url(), "on").await, "there is no store");
    let first = noex_store::open(&server.url()).await.unwrap();
    turn(&pooler.url(), "on").await.unwrap();
    conforms(&*first).await;

    for (kind, url) in [("direct", server.url()), ("pooled", pooler.url())] {
        let writer = Writer::open(&url).await;
        let mut cart = Cart::new();
        store(&writer, &cart.row(kind, 1)).await;
        let changes: [fn(&mut Cart); 6] = [
            |cart| cart.count += 1,
            |cart| cart.items.insert(250, "in the middle".into()),
            |cart| drop(cart.items.remove(100)),
            |cart| cart.prices.extend([("new".into(), 1)]),
            |cart| cart.prices.extend([("article number 7".into(), 70_000)]),
            |cart| cart.prices.retain(|_, price| *price != 300),
        ];
        let before = last_large_value(&server);
        for (version, change) in (2..).zip(changes) {
            change(&mut cart);
            store(&writer, &cart.row(kind, version)).await;
        }
        let last = cart.next(kind, 8);
        writer.write(last.clone(), all_rows(kind)).await.unwrap();
        assert_eq!(last_large_value(&server), before);

        // This is what a node does after a lost answer.
        writer.write(last.clone(), all_rows(kind)).await.unwrap();
        assert_is_stored(&writer, &last).await;
        let shown = noex(&["store", "show", &url, kind, "1"]).await.unwrap();
        assert!(shown.contains("in the middle"), "{shown}");

        // A map that was loaded has another order, and so becomes the new base.
        let mut cart: Cart = decode_value(&last.data.unwrap()).unwrap();
        store(&writer, &cart.row(kind, 9)).await;
        let after = last_large_value(&server);
        store(&writer, &cart.next(kind, 10)).await;
        assert!(after != before && after == last_large_value(&server));
    }
    turn(&pooler.url(), "off").await.unwrap();
    assert_eq!(server.count(PATCHED).await, 0);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn no_other_write_is_combined_with_a_patch_or_a_base() {
    let server = PostgresServer::new().await;
    let url = server.url();
    // Its statements are prepared before the table has the column.
    let unaware = Writer::open(&url).await;
    store(&unaware, &Cart::new().row("cart", 1)).await;
    turn(&url, "on").await.unwrap();
    let writer = Writer::open(&url).await;
    let mut cart = Cart::new();

    let mut version = 1;
    let mut write_twice = async || {
        for _ in 0..2 {
            version += 1;
            let row = cart.next("cart", version);
            writer.write(row.clone(), view("{}")).await.unwrap();
            assert_is_stored(&unaware, &row).await;
        }
        // A node takes the loss of its last row for a restore.
        store(&writer, &row("last", b"", version)).await;
        assert_eq!(server.count(PATCHED).await, 1);
        cart.row("cart", version)
    };
    for sql in [
        "DELETE FROM noex_state",
        "UPDATE noex_state SET data = 'other', base = NULL",
        "UPDATE noex_state SET data = overlay(data placing 'the base' from 17), base = 'another'",
    ] {
        write_twice().await;
        server.execute(&format!("{sql} WHERE kind = 'cart'")).await;
    }
    for tool in [&unaware, &Writer::open(&url).await] {
        let old = write_twice().await;
        let new = Cart::new().row("cart", old.version.get());
        let replace = async |old: &Row| {
            let replacement = Replacement {
                old: old.clone(),
                new: new.clone(),
                auxiliary: None,
            };
            let missed = tool.store.replace(tool.lease, [replacement].into()).await;
            missed.unwrap().is_empty()
        };
        assert!(!replace(&new).await);
        assert!(replace(&old).await);
        assert_is_stored(&writer, &new).await;
    }
    let last = write_twice().await;

    let client = server.client().await;
    let half = client.batch_execute("UPDATE noex_state SET data = 'other'");
    assert!(half.await.is_err());
    let damage = "UPDATE noex_state SET base = set_byte(base, 9000, 255)";
    server.execute(damage).await;
    let damaged = read(&*writer.store, &last).await.unwrap();
    assert!(decode_value::<serde::de::IgnoredAny>(&damaged.data.unwrap()).is_err());
    assert_fails(turn(&url, "off").await, "locked or damaged");

    let deletion = Row::deleted(last.key, last.version.next());
    store(&Writer::open(&url).await, &deletion).await;
    assert_eq!(server.count(PATCHED).await, 0);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn patches_are_turned_on_and_off_and_copied_while_nothing_is_lost() {
    let server = PostgresServer::new().await;
    let url = server.url();
    let writer = Writer::open(&url).await;
    turn(&url, "on").await.unwrap();
    let idle = Vec::from_iter((0..1_100_u16).map(|key| Row {
        data: Some(Bytes::from(key.to_be_bytes().repeat(1_500))),
        ..row("idle", &key.to_be_bytes(), 1)
    }));
    let commits = idle.iter().cloned().map(Commit::from).collect();
    writer.store.write(writer.lease, commits).await.unwrap();
    writer.store.close(writer.lease).await.unwrap();
    let folder = TempDir::new().unwrap();
    let file = file_url(&folder, "copy.redb");
    copy(&url, &file).await.unwrap();
    assert_is_stored(&Writer::open(&file).await, &idle[0]).await;
    assert_fails(turn(&file, "on").await, "only PostgreSQL");

    let writer = Writer::open(&url).await;
    let write_forever = async {
        let mut cart = Cart::new();
        for version in 1.. {
            let row = cart.next("busy", version);
            let written = writer.write(row.clone(), AuxiliaryRows::default()).await;
            written.unwrap();
            assert_is_stored(&writer, &row).await;
        }
    };
    let switch = async {
        let is_patched = async || server.count(PATCHED).await == 1_101;
        eventually("the busy state has a patch", is_patched).await;
        turn(&url, "off").await.unwrap();
        assert_eq!(server.count(PATCHED).await, 0);
        assert_eq!(server.count("noex_store WHERE version = 1").await, 1);
        turn(&url, "on").await.unwrap();
        let is_patched = async || server.count(PATCHED).await == 1;
        eventually("the node writes patches again", is_patched).await;
    };
    tokio::select! {
        () = write_forever => unreachable!(),
        () = Box::pin(switch) => {}
    }
    for row in idle.iter().step_by(99) {
        assert!(read(&*writer.store, row).await.as_ref() == Some(row));
    }
}
