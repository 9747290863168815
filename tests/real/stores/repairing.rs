//! Tests `Store::repair` and `Store::delete_broken`.

use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::store::{Repair, StoreError};
use noex::testing::cluster_with_seed;
use noex_durable::backend::{Row, StoredTime};
use serde_json::json;
use test_stores::wait::TIMEOUT;
use tokio::time::sleep;

use crate::stores::stored_wallets::{
    Cents, CentsClient, Euros, EurosClient, NodePair, euros, on_each_store, state,
};

fn forgive(old: &Euros) -> Cents {
    Cents {
        cents: old.euros.unsigned_abs() * 100,
    }
}

async fn repair(place: &NodePair, key: u32) -> Result<Repair, StoreError> {
    let repair = |old| Some(forgive(&old));
    place.store.repair::<Cents, Euros>(key, repair).await
}

#[track_caller]
fn assert_is_refused(outcome: &Result<Repair, StoreError>, reason: &str) {
    let is_refused = matches!(outcome, Err(StoreError::Codec(it)) if it.contains(reason));
    assert!(is_refused, "{outcome:?}");
}

on_each_store!(a_broken_state_is_replaced_or_deleted);
async fn a_broken_state_is_replaced_or_deleted(place: NodePair) {
    let with_alarm = |row| Row {
        due: Some(StoredTime::from_millis(1 << 50)),
        ..row
    };
    let mut rows = [euros(1, -7), euros(2, -1), euros(3, 0), euros(4, 0)].map(with_alarm);
    rows[2].data = Some([0xc1][..].into());
    rows[3].key.key = [0xc1, 0xff][..].into();
    place.put(rows).await;
    place.on_host(Cents::host(())).await.unwrap();
    let add = async |key| place.on_host(Cents::of(key).add(1).timeout(TIMEOUT)).await;
    for key in 1..=3 {
        assert!(matches!(add(key).await, Err(CallError::Exited(_))));
    }

    let store = &place.store;
    assert_eq!(repair(&place, 1).await, Ok(Repair::Replaced));
    let deleted = store.repair::<Cents, Euros>(2, |_| None).await;
    assert_eq!(deleted, Ok(Repair::Deleted));
    assert_is_refused(&repair(&place, 3).await, "wallet 3 was not repaired");
    for failure in store.check::<Cents>().await.unwrap().failures {
        let deleted = store.delete_broken::<Cents>(&failure.state).await;
        assert_eq!(deleted, Ok(Repair::Deleted));
    }
    let alarms = store.alarms("wallet", None).await.unwrap();
    assert!(alarms.iter().map(|it| it.key()).eq([Ok(1)]));
    assert_eq!(store.check::<Cents>().await.unwrap().states, 1);
    assert_eq!(
        [add(1).await, add(2).await, add(3).await],
        [Ok(8), Ok(1), Ok(1)]
    );
}

#[tokio::test(start_paused = true)]
async fn a_repair_changes_no_state_that_loads_or_is_newer_and_writes_none_that_fails() {
    let place = NodePair::simulated().await;
    let rows = [
        euros(1, 1),
        state("wallet", 2, 2, Euros { euros: 1 }),
        state("wallet", -1, 0, Euros { euros: 1 }),
        state("wallet", "bank/reserve", 0, Euros { euros: 1 }),
    ];
    place.put(rows.clone()).await;
    let store = &place.store;
    assert_eq!(repair(&place, 1).await, Ok(Repair::NotBroken));
    assert_eq!(store.delete_broken::<Cents>(1).await, Ok(Repair::NotBroken));
    let named = store.delete_broken::<Cents>("bank/reserve").await;
    assert_eq!(named, Ok(Repair::NotBroken));
    assert_eq!(repair(&place, 9).await, Ok(Repair::Missing));
    assert_is_refused(&repair(&place, 2).await, "has format 2");
    assert_is_refused(&store.delete_broken::<Cents>(2).await, "has format 2");
    let unreachable = store.repair::<Cents, Euros>(-1, |old| Some(forgive(&old)));
    assert_is_refused(&unreachable.await, "its key is not");
    for row in rows {
        assert_eq!(place.stored(&row).await, Some(row));
    }
    let deleted = store.delete_broken::<Cents>(-1).await;
    assert_eq!(deleted, Ok(Repair::Deleted));
}

#[tokio::test(start_paused = true)]
async fn a_state_is_not_broken_if_only_the_copy_of_its_old_form_exceeds_the_limit() {
    let place = NodePair::simulated().await;
    let old = json!({ "euros": 1, "note": "x".repeat((1 << 20) - 20) });
    place.put([state("wallet", 1, 0, old)]).await;
    assert_eq!(repair(&place, 1).await, Ok(Repair::NotBroken));
    place.on_host(Cents::host(())).await.unwrap();
    assert_eq!(place.on_host(Cents::of(1).add(0)).await, Ok(1));
    let stored = place.stored(&euros(1, 0)).await.unwrap();
    assert!(stored.info().size > 1 << 20);
    assert_eq!(repair(&place, 1).await, Ok(Repair::NotBroken));
}

/// An earlier version has renamed `max` by mistake, and has stored the default of `limit` too.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Quota {
    #[serde(alias = "max")]
    limit: u8,
}

#[noex::server(entity, durable, protocol = "quota")]
impl Quota {
    const fn init(_key: u32) -> Self {
        Self { limit: 10 }
    }
}

#[tokio::test(start_paused = true)]
async fn a_state_with_both_names_of_a_field_is_reported_and_can_be_repaired() {
    #[derive(Deserialize)]
    struct Old {
        max: u8,
    }
    let place = NodePair::simulated().await;
    let both = json!({ "max": 3, "limit": 10 });
    place.put([state("quota", 1, 0, both)]).await;
    let report = place.store.check::<Quota>().await.unwrap();
    assert!(report.to_string().contains("duplicate field"), "{report}");
    let repair = |old: Old| Some(Quota { limit: old.max });
    assert_eq!(place.store.repair(1, repair).await, Ok(Repair::Replaced));
    assert_eq!(place.store.read(1).await, Ok(Some(Quota { limit: 3 })));
}

on_each_store!(a_server_of_another_program_does_not_undo_a_repair);
async fn a_server_of_another_program_does_not_undo_a_repair(place: NodePair) {
    place.put([euros(1, -7)]).await;
    place.on_host(Euros::host(())).await.unwrap();
    let add = async || place.on_host(Euros::of(1).add(1).timeout(TIMEOUT)).await;
    add().await.unwrap();
    assert_eq!(repair(&place, 1).await, Ok(Repair::Replaced));
    assert!(matches!(add().await, Err(CallError::Exited(_))));
    assert_eq!(place.store.read(1).await, Ok(Some(Cents { cents: 600 })));
}

/// Repairs each wallet three times at once, while calls try to start it.
async fn race(place: &NodePair, before_race: impl FnOnce()) {
    place.put((0..8).map(|key| euros(key, -7))).await;
    place.on_host(Cents::host(())).await.unwrap();
    let add = async |key| Cents::of(key).add(1).timeout(TIMEOUT).await;
    let failed = place.on_host(join_all((0..8).map(add))).await;
    assert!(failed.iter().all(Result::is_err));
    before_race();
    let load = async |key| {
        let mut answers = Vec::new();
        while answers.len() < 5 {
            answers.extend(add(key).await);
            sleep(Duration::from_millis(1)).await;
        }
        assert_eq!(answers, [8, 9, 10, 11, 12]);
    };
    let repairs = async |index: u32| loop {
        match repair(place, index % 8).await {
            Ok(Repair::Conflict) | Err(StoreError::Unavailable(_)) => {}
            outcome => break (index % 8, outcome.unwrap()),
        }
        sleep(Duration::from_millis(index.into())).await;
    };
    let calls = place.on_host(join_all((0..8).map(load)));
    let (_, outcomes) = tokio::join!(calls, join_all((0..24).map(repairs)));
    if let Some(net) = &place.net {
        net.set_store_failure_rate(0.0);
        // The late requests arrive.
        sleep(Duration::from_secs(6)).await;
    }
    for key in 0..8 {
        let replaced = outcomes.iter().filter(|it| **it == (key, Repair::Replaced));
        assert!(replaced.count() <= 1, "{outcomes:?}");
        assert_eq!(
            place.store.read(key).await,
            Ok(Some(Cents { cents: 1_200 }))
        );
    }
}

on_each_store!(of_several_repairs_during_starts_one_takes_effect);
async fn of_several_repairs_during_starts_one_takes_effect(place: NodePair) {
    race(&place, || {}).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c81_a_late_or_repeated_repair_undoes_no_change() {
    for seed in 0..5 {
        println!("seed {seed}");
        let place = NodePair::of_cluster(cluster_with_seed(2, seed).await).await;
        let net = place.net.as_ref().unwrap();
        race(&place, || net.set_store_failure_rate(0.2)).await;
    }
}
