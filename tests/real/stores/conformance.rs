//! Tests that every backend must pass, including the simulated store.

use std::sync::Arc;

use noex_durable::backend::{
    Backend, BackendError, Beat, DueRows, Key, LeaseId, Replacement, Row, Scan, StateInfo,
    StoredTime, Version,
};
use noex_testkit::PostgresServer;
use tempfile::TempDir;

#[tokio::test]
async fn the_file_conforms() {
    let folder = TempDir::new().unwrap();
    let url = format!("file://{}/data", folder.path().display());
    conforms(&*noex_store::open(&url).await.unwrap()).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn postgres_conforms() {
    let server = PostgresServer::new().await;
    conforms(&*noex_store::open(&server.url()).await.unwrap()).await;
}

#[tokio::test(start_paused = true)]
async fn the_simulated_store_conforms() {
    let net = noex::testing::cluster(1).await;
    conforms_beside_a_node(net.open_store("a").await.unwrap().backend()).await;
}

pub(crate) async fn conforms(store: &dyn Backend) {
    assert_eq!(store.kinds().await.unwrap(), [""; 0]);
    conforms_beside_a_node(store).await;
}

/// A node writes rows of the kind of claims at any time, so the store need not be empty.
async fn conforms_beside_a_node(store: &dyn Backend) {
    kinds_are_distinct_and_sorted(store).await;
    rows_are_read_as_they_were_written(store).await;
    a_row_follows_the_stored_one_or_replaces_one_of_its_lease(store).await;
    a_removed_lease_writes_nothing(store).await;
    a_deleted_state_is_gone_and_can_be_created_again(store).await;
    only_a_row_that_is_as_it_was_read_is_replaced(store).await;
    a_writer_notices_a_replacement_only_if_it_has_the_next_version(store).await;
    scans_are_ordered_and_paged(store).await;
    Box::pin(crate::stores::auxiliary::conforms(store)).await;
    if store.is_shared() {
        only_a_lease_that_stands_still_is_removed(store).await;
    }
    store
        .close(store.begin_lease().await.unwrap())
        .await
        .unwrap();
}

async fn kinds_are_distinct_and_sorted(store: &dyn Backend) {
    let rows = [
        ("B", b"1"),
        ("a", b"1"),
        ("a", b"2"),
        ("ab", b"1"),
        ("ä", b"1"),
    ];
    write_all(store, rows.map(|(kind, key)| row(kind, key, 1))).await;
    let mut kinds = store.kinds().await.unwrap();
    // The node that has opened the simulated store writes a row about its cluster.
    kinds.retain(|it| it != "noex.claim");
    assert_eq!(kinds, ["B", "a", "ab", "ä"]);
}

async fn rows_are_read_as_they_were_written(store: &dyn Backend) {
    let smallest = Row {
        data: Some([][..].into()),
        due: Some(StoredTime::ZERO),
        ..row("read", b"", 1)
    };
    let largest = Row {
        data: Some(vec![0xff; 1 << 20].into()),
        due: Some(StoredTime::MAX),
        format: u32::MAX,
        ..row("read", &rand::random::<[u8; 1_024]>(), 1 << 40)
    };
    write_all(store, []).await;
    write_all(store, [smallest.clone(), largest.clone()]).await;
    let keys = [&largest, &row("no\0kind", b"", 1), &smallest, &smallest].map(|it| it.key.clone());
    let rows = store
        .read(&keys)
        .await
        .unwrap()
        .into_iter()
        .map(|it| Some(it?.row));
    assert!(rows.eq([Some(largest), None, Some(smallest.clone()), Some(smallest)]));
}

async fn a_row_follows_the_stored_one_or_replaces_one_of_its_lease(store: &dyn Backend) {
    for (kind, accepted) in [("same lease", 5..=7), ("other lease", 6..=6)] {
        let old = [4, 5, 6, 7].map(|key| Row {
            due: Some(StoredTime::from_millis(1)),
            ..row(kind, &[key], 5)
        });
        let new = [4, 5, 6, 7].map(|key| row(kind, &[key], key.into()));
        let mut lease = write_all(store, old.clone()).await;
        if kind == "other lease" {
            lease = store.begin_lease().await.unwrap();
        }
        // Write the batch twice, to check that a retry has the same outcome.
        for _ in 0..2 {
            let refused = store
                .write(lease, new.clone().into_iter().map(Into::into).collect())
                .await
                .unwrap();
            for (old, new) in old.iter().zip(&new) {
                let is_accepted = accepted.contains(&new.version.get());
                assert_eq!(refused.contains(&new.key), !is_accepted, "{new:?}");
                assert_eq!(
                    &read(store, new).await.unwrap(),
                    if is_accepted { new } else { old }
                );
            }
            assert_eq!(list(store, kind, Some(1)).await.len(), refused.len());
        }
    }
}

async fn a_removed_lease_writes_nothing(store: &dyn Backend) {
    let first = row("lease", b"a", 1);
    let keys = [first.key.clone()];
    let writer = async || store.read(&keys).await.unwrap().remove(0).unwrap().lease;
    let lease = write_all(store, [first.clone()]).await;
    assert_eq!(writer().await, Some(lease));

    let next = store.begin_lease().await.unwrap();
    assert!(store.is_shared() || next > lease);
    let beats = store.renew(next, &[]).await.unwrap();
    store.renew(next, &beats).await.unwrap();
    assert_eq!(writer().await, None);
    let late = [row("lease", b"a", 2), row("lease", b"b", 1)];
    assert_eq!(
        store
            .write(lease, late.clone().into_iter().map(Into::into).collect())
            .await,
        Err(BackendError::LeaseLost)
    );
    assert_eq!(read(store, &late[0]).await, Some(first));
    assert_eq!(read(store, &late[1]).await, None);
}

async fn a_deleted_state_is_gone_and_can_be_created_again(store: &dyn Backend) {
    let first = Row {
        due: Some(StoredTime::from_millis(1)),
        ..row("delete", b"a", 1)
    };
    let lease = write_all(store, [first.clone()]).await;
    let deleted = Row {
        data: None,
        ..row("delete", b"a", 2)
    };
    assert_eq!(
        store.write(lease, [deleted].map(Into::into).into()).await,
        Ok(vec![])
    );
    if store.is_shared() {
        let refused = store
            .write(lease, [first.clone()].map(Into::into).into())
            .await
            .unwrap();
        assert_eq!(
            refused.len(),
            1,
            "a delayed write has created the state again"
        );
    }
    let stored = read(store, &first).await;
    assert!(stored.as_ref().is_none_or(|it| it.data.is_none()));
    assert_eq!(list(store, "delete", None).await, []);

    let again = row("delete", b"a", stored.map_or(0, |it| it.version.get()) + 1);
    write_all(store, [again.clone()]).await;
    assert_eq!(read(store, &first).await, Some(again));
    assert_eq!(list(store, "delete", Some(1)).await, []);
}

async fn only_a_row_that_is_as_it_was_read_is_replaced(store: &dyn Backend) {
    let [missing, version, format, data, same, deleted] = [0, 1, 2, 3, 4, 5].map(|key| Row {
        due: Some(StoredTime::from_millis(1)),
        ..row("replace", &[key], 5)
    });
    let mut stored = [&version, &format, &data, &same, &deleted].map(Row::clone);
    (stored[0].version, stored[1].format) = (Version::new(6), 1);
    stored[2].data = Some("other".into());
    let lease = write_all(store, stored.clone()).await;
    let mut all = [missing, version, format, data, same, deleted].map(|old| Replacement {
        auxiliary: None,
        new: Row {
            format: 9,
            data: Some("new".into()),
            ..old.clone()
        },
        old,
    });
    (all[5].new.version, all[5].new.due, all[5].new.data) = (Version::new(6), None, None);
    assert_eq!(
        store
            .replace(LeaseId::new(lease.get() + 1), all.clone().into())
            .await,
        Err(BackendError::LeaseLost)
    );
    let mut refused = store.replace(lease, all.clone().into()).await.unwrap();
    refused.sort();
    assert_eq!(refused, [0, 1, 2, 3].map(|it| all[it].old.key.clone()));
    assert_eq!(read(store, &all[0].old).await, None);
    let expected = [&stored[0], &stored[1], &stored[2], &all[4].new];
    for row in expected {
        assert_eq!(read(store, row).await.as_ref(), Some(row));
    }
    for due_by in [None, Some(1)] {
        assert_eq!(
            list(store, "replace", due_by).await,
            expected.map(Row::info)
        );
    }
    // A delayed copy changes nothing.
    assert_eq!(store.replace(lease, all.into()).await.unwrap().len(), 6);
}

async fn a_writer_notices_a_replacement_only_if_it_has_the_next_version(store: &dyn Backend) {
    for (key, version, is_noticed) in [(b"a", 5, false), (b"b", 6, true)] {
        let old = row("notice", key, 5);
        let lease = write_all(store, [old.clone()]).await;
        let new = Row {
            version: Version::new(version),
            data: Some("new".into()),
            ..old.clone()
        };
        let replaced = store.replace(
            lease,
            [Replacement {
                old,
                new,
                auxiliary: None,
            }]
            .into(),
        );
        assert_eq!(replaced.await, Ok(vec![]));
        // The writer repeats its last write, and then makes the next one.
        for version in [5, 6] {
            let refused = store.write(lease, [row("notice", key, version)].map(Into::into).into());
            assert_eq!(refused.await.unwrap().len(), usize::from(is_noticed));
        }
    }
}

async fn scans_are_ordered_and_paged(store: &dyn Backend) {
    let keys: [&[u8]; 6] = [b"", b"a", b"a\0", b"ab", b"b", b"\xff"];
    let alarms = [Some(300), Some(2), Some(2), None, Some(301), Some(0)];
    let with_alarm = |kind, key, version, due| Row {
        due,
        format: 7,
        ..row(kind, key, version)
    };
    for kind in ["sca", "scan", "scan2"] {
        write_all(
            store,
            keys.map(|key| with_alarm(kind, key, 1, Some(StoredTime::from_millis(2)))),
        )
        .await;
    }
    write_all(
        store,
        [0, 1, 2, 3, 4, 5]
            .map(|it| with_alarm("scan", keys[it], 2, alarms[it].map(StoredTime::from_millis))),
    )
    .await;
    let info = |it: usize| StateInfo {
        key: keys[it].into(),
        version: 2,
        format: 7,
        size: 9,
        due: alarms[it].map(StoredTime::from_millis),
    };
    assert_eq!(
        list(store, "scan", None).await,
        [0, 1, 2, 3, 4, 5].map(info)
    );
    assert_eq!(list(store, "scan", Some(300)).await, [5, 1, 2, 0].map(info));
    assert_eq!(
        list(store, "scan", Some(i64::MAX as u64)).await,
        [5, 1, 2, 0, 4].map(info)
    );

    let kinds = ["sc", "sca", "scan", "scan\0", "scan2"].map(|kind| DueRows::Alarms(kind.into()));
    assert_eq!(
        store
            .are_due(&kinds, StoredTime::from_millis(1))
            .await
            .unwrap(),
        [false, false, true, false, false]
    );
    assert_eq!(
        store
            .are_due(&kinds, StoredTime::from_millis(2))
            .await
            .unwrap(),
        [false, true, true, false, true]
    );
}

async fn only_a_lease_that_stands_still_is_removed(store: &dyn Backend) {
    let (own, other) = tokio::try_join!(store.begin_lease(), store.begin_lease()).unwrap();
    let beats = store.renew(other, &[]).await.unwrap();
    let first = beats.iter().find(|it| it.lease == own).unwrap().beat;
    let beat = |lease, renewals| Beat {
        lease,
        beat: first + renewals,
    };
    let beats = store
        .renew(own, &[beat(other, 0), beat(own, 0)])
        .await
        .unwrap();
    assert!(beats.contains(&beat(other, 1)) && beats.contains(&beat(own, 1)));
    let beats = store.renew(own, &[beat(other, 1)]).await.unwrap();
    assert!(beats.iter().all(|it| it.lease != other));
    // A renewal of a lease that was removed must fail, and must not remove other leases.
    assert_eq!(
        store.renew(other, &[beat(own, 2)]).await,
        Err(BackendError::LeaseLost)
    );
    assert!(store.renew(own, &[]).await.unwrap().contains(&beat(own, 3)));
}

pub(crate) fn row(kind: &str, key: &[u8], version: u64) -> Row {
    Row {
        key: Key {
            kind: kind.into(),
            key: key.into(),
        },
        version: Version::new(version),
        format: 0,
        due: None,
        data: Some(format!("version {version}").into()),
    }
}

/// Writes rows under a new lease, and returns this lease.
pub(crate) async fn write_all(store: &dyn Backend, rows: impl Into<Arc<[Row]>>) -> LeaseId {
    let lease = store.begin_lease().await.unwrap();
    assert_eq!(
        store
            .write(lease, rows.into().iter().cloned().map(Into::into).collect())
            .await,
        Ok(vec![])
    );
    lease
}

/// Returns the stored row with the key of `row`.
pub(crate) async fn read(store: &dyn Backend, row: &Row) -> Option<Row> {
    let mut stored = store.read(std::slice::from_ref(&row.key)).await.unwrap();
    Some(stored.remove(0)?.row)
}

async fn list(store: &dyn Backend, kind: &str, due_by: Option<u64>) -> Vec<StateInfo> {
    let mut all = Vec::new();
    loop {
        let scan = Scan {
            kind: kind.into(),
            due_by: due_by.map(StoredTime::from_millis),
            after: all.last().cloned(),
            limit: 2,
        };
        let page = store.scan(&scan).await.unwrap();
        assert!(page.len() <= 2 && page.iter().all(|it| !all.contains(it)));
        if page.is_empty() {
            return all;
        }
        all.extend(page);
    }
}
