//! Tests `Store::refresh` and `Store::drop_fields`.

use std::cell::Cell;
use std::collections::HashSet;
use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::store::RefreshReport;
use noex::testing::cluster_with_seed;
use noex_durable::backend::{Row, StoredTime, Version};
use serde_json::json;
use test_stores::wait::TIMEOUT;
use tokio::time::sleep;

use crate::stores::stored_wallets::{
    Cents, CentsClient, Euros, EurosClient, NodePair, euros, on_each_store, state,
};

const fn counts(it: RefreshReport) -> [u64; 4] {
    [it.rewritten, it.unchanged, it.failed, it.busy]
}

on_each_store!(a_refresh_rewrites_what_loads_and_keeps_versions_and_alarms);
async fn a_refresh_rewrites_what_loads_and_keeps_versions_and_alarms(place: NodePair) {
    let due = Some(1 << 50);
    let version = 7;
    let left = [euros(1_000, -1), state("wallet", 1_001, 2, ())];
    let with_alarm = Row {
        due: due.map(StoredTime::from_millis),
        version: Version::new(version),
        ..euros(1_002, 3)
    };
    let rows = (0..300).map(|key| euros(key, key.into()));
    place
        .put(rows.chain(left.clone()).chain([with_alarm]))
        .await;
    let store = &place.store;
    assert_eq!(
        store.refresh::<Cents>().await.map(counts),
        Ok([301, 0, 2, 0])
    );
    assert_eq!(
        store.refresh::<Cents>().await.map(counts),
        Ok([0, 301, 2, 0])
    );
    let formats = store.check::<Cents>().await.unwrap().formats;
    assert_eq!(formats, [(0, 1), (1, 301), (2, 1)].into());
    let rewritten = Row {
        due: due.map(StoredTime::from_millis),
        version: Version::new(version),
        ..state("wallet", 1_002, 1, Cents { cents: 300 })
    };
    assert_eq!(
        store.alarms("wallet", None).await,
        Ok(vec![rewritten.info()])
    );
    for row in left.into_iter().chain([rewritten]) {
        assert_eq!(place.stored(&row).await, Some(row));
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_fields_that_are_named_are_dropped() {
    let place = NodePair::simulated().await;
    let both = json!({ "cents": 3, "nick": "c", "note": "d" });
    let rows = [
        state("wallet", 1, 0, json!({ "euros": 1, "nick": "a" })),
        state("wallet", 2, 1, json!({ "cents": 2, "nick": "b" })),
        state("wallet", 3, 1, both),
    ];
    place.put(rows.clone()).await;
    let store = &place.store;
    let check = async || store.check::<Cents>().await.unwrap();
    assert_eq!(store.refresh::<Cents>().await.map(counts), Ok([1, 2, 0, 0]));
    assert_eq!((check().await.formats[&1], check().await.dropping), (3, 3));
    let dropped = store.drop_fields::<Cents>(&["nick"]).await;
    assert_eq!(dropped.map(counts), Ok([1, 2, 0, 0]));
    assert_eq!(place.stored(&rows[2]).await.as_ref(), Some(&rows[2]));

    let paths = check().await.dropped;
    let paths = Vec::from_iter(paths.keys().map(String::as_str));
    store.drop_fields::<Cents>(&paths).await.unwrap();
    assert_eq!(check().await.dropping, 0);
    assert_eq!(store.read(1).await, Ok(Some(Cents { cents: 100 })));
}

#[derive(Serialize, Deserialize)]
struct Tags(HashSet<u64>);

#[noex::server(durable, protocol = "tags")]
impl Tags {
    fn init() -> Self {
        Self(HashSet::new())
    }
}

#[tokio::test(start_paused = true)]
async fn a_set_is_not_rewritten_for_its_order() {
    let place = NodePair::simulated().await;
    place
        .put([state("tags", "a", 0, Vec::from_iter(0..50))])
        .await;
    let report = place.store.refresh::<Tags>().await;
    assert_eq!(report.map(counts), Ok([0, 1, 0, 0]));
}

/// Format 1 of a named server, which is much larger than format 0.
#[derive(Serialize, Deserialize)]
struct Page(String);

#[noex::server(durable, protocol = "page", format = 1)]
impl Page {
    const fn init() -> Self {
        Self(String::new())
    }

    #[migrate(from = 0)]
    fn upgrade(size: usize) -> Self {
        Self("x".repeat(size))
    }
}

#[tokio::test(start_paused = true)]
async fn named_states_are_refreshed_unless_they_would_be_too_large() {
    let place = NodePair::simulated().await;
    let page = |(name, size): (usize, usize)| state("page", name.to_string(), 0, size);
    let sizes = [900_000, 900_000, 900_000, 1 << 20, 1];
    place.put(sizes.into_iter().enumerate().map(page)).await;
    let report = place.store.refresh::<Page>().await;
    assert_eq!(report.map(counts), Ok([4, 0, 1, 0]));
    let report = place.store.check::<Page>().await.unwrap();
    assert!(report.failures[0].error.contains("1 MiB"), "{report}");
}

/// Its old format is much smaller than its own.
#[derive(Serialize, Deserialize)]
struct Blank(String);

#[noex::server(durable, protocol = "blank", format = 1)]
impl Blank {
    const fn init() -> Self {
        Self(String::new())
    }

    #[migrate(from = 0)]
    fn upgrade(size: usize) -> Self {
        Self(" ".repeat(size))
    }

    #[migrate(to = 0)]
    const fn downgrade(&self) -> usize {
        self.0.len()
    }
}

#[tokio::test(start_paused = true)]
async fn a_state_that_only_fits_in_its_old_format_fails_the_check() {
    let place = NodePair::simulated().await;
    place.put([state("blank", "a", 0, 1 << 20)]).await;
    let report = place.store.check::<Blank>().await.unwrap();
    assert!(report.to_string().contains("1 MiB"), "{report}");
}

/// Adds to each wallet until `refresh` returns, and once more. Checks each answer, and the stored
/// states. The servers are of the older program, so each of their writes undoes the refresh.
async fn add_during(place: &NodePair, wallets: u32, refresh: impl Future<Output = ()>) {
    place.on_host(Euros::host(())).await.unwrap();
    let add = async |key| Euros::of(key).add(1).timeout(TIMEOUT).await;
    let first = place.on_host(join_all((0..wallets).map(add))).await;
    assert!(first.iter().all(|it| *it == Ok(1)), "{first:?}");
    let is_done = Cell::new(false);
    let load = async |key| {
        let mut euros = 1;
        let mut is_last = false;
        while !is_last {
            (euros, is_last) = (euros + 1, is_done.get());
            assert_eq!(add(key).await, Ok(euros));
            sleep(Duration::from_millis((key % 4 * 10).into())).await;
        }
        euros * 100
    };
    let refreshed = async {
        refresh.await;
        is_done.set(true);
    };
    let (all, ()) = tokio::join!(place.on_host(join_all((0..wallets).map(load))), refreshed);
    if let Some(net) = &place.net {
        net.set_store_failure_rate(0.0);
        // The late requests arrive.
        sleep(Duration::from_secs(6)).await;
    }
    for (key, cents) in all.into_iter().enumerate() {
        assert_eq!(place.store.read(key).await, Ok(Some(Cents { cents })));
    }
}

on_each_store!(a_refresh_under_load_fails_no_call_and_loses_no_change);
async fn a_refresh_under_load_fails_no_call_and_loses_no_change(place: NodePair) {
    let refresh = async {
        let mut rewritten = 0;
        while rewritten < 100 {
            let report = place.store.refresh::<Cents>().await.unwrap();
            assert_eq!((report.failed, counts(report).iter().sum()), (0, 20));
            rewritten += report.rewritten;
        }
    };
    add_during(&place, 20, refresh).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c81_late_requests_of_a_refresh_undo_no_change() {
    for seed in 0..5 {
        println!("seed {seed}");
        let place = NodePair::of_cluster(cluster_with_seed(2, seed).await).await;
        let refresh = async {
            place.net.as_ref().unwrap().set_store_failure_rate(0.1);
            let mut rewritten = 0;
            let mut errors = 0;
            while rewritten < 20 || errors < 10 {
                match place.store.refresh::<Cents>().await {
                    Ok(report) => rewritten += report.rewritten,
                    Err(_unavailable) => errors += 1,
                }
            }
        };
        add_during(&place, 8, refresh).await;
    }
}

on_each_store!(a_refresh_leaves_no_old_format_while_new_servers_start);
async fn a_refresh_leaves_no_old_format_while_new_servers_start(place: NodePair) {
    place.put((0..300).map(|key| euros(key, 5))).await;
    place.on_host(Cents::host(())).await.unwrap();
    let add = async |key: u32| {
        sleep(Duration::from_millis(key.into())).await;
        Cents::of(key * 6).add(1).timeout(TIMEOUT).await
    };
    let calls = place.on_host(join_all((0..50).map(add)));
    let (answers, report) = tokio::join!(calls, place.store.refresh::<Cents>());
    assert!(answers.iter().all(|it| *it == Ok(6)), "{answers:?}");
    assert!(report.unwrap().rewritten >= 250);
    let formats = place.store.check::<Cents>().await.unwrap().formats;
    assert_eq!(formats, [(1, 300)].into());
    for key in 0..12 {
        let cents = if key % 6 == 0 { 600 } else { 500 };
        assert_eq!(place.store.read(key).await, Ok(Some(Cents { cents })));
    }
}
