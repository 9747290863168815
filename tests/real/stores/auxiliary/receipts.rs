//! How receipts are found and purged.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use noex::store::Store;
use noex::testing::cluster;
use noex_durable::backend::auxiliary::{AuxiliaryRows, Receipt};
use noex_durable::backend::{NO_LEASE, StoredTime};
use noex_testkit::eventually_within;
use tempfile::TempDir;

use super::writer::{FAR, Reader, Writer, key, receipt, receipts, with};
use crate::cli::program::file_url;

pub(super) async fn conform(writer: &Writer<'_>) {
    each_call_gets_its_own_receipts_ordered_by_part(writer).await;
    a_receipt_counts_until_it_is_purged(writer).await;
    a_birth_replaces_the_stored_one_and_its_expiry(writer).await;
}

async fn a_birth_replaces_the_stored_one_and_its_expiry(writer: &Writer<'_>) {
    let entity = key("born", b"a");
    let first = Receipt {
        reply: None,
        expires: StoredTime::from_millis(FAR),
        ..receipt(0, 0)
    };
    for birth in [first, receipt(0, 0)] {
        let rows = AuxiliaryRows {
            birth: Some(Box::new((entity.remnant(), birth))),
            ..AuxiliaryRows::default()
        };
        writer.commit(&entity, rows).await;
    }
    writer.purge(FAR).await;
    let stored = writer.reader().receipts(&entity.remnant(), 0).await;
    assert_eq!(stored, [receipt(0, 0)]);
}

async fn each_call_gets_its_own_receipts_ordered_by_part(writer: &Writer<'_>) {
    let one = key("receipt", b"");
    let other = key("receipt", b"\0");
    let with_reply = |id, part, reply: Option<Vec<u8>>| Receipt {
        reply: reply.map(Into::into),
        ..receipt(id, part)
    };
    let parts = [with_reply(0, 0, None), with_reply(0, 1, Some(vec![]))];
    let largest = Receipt {
        expires: StoredTime::MAX,
        ..with_reply(0xff, 0, Some(vec![0; 256 << 10]))
    };
    writer
        .commit(&one, receipts([parts[1].clone(), largest.clone()]))
        .await;
    writer.commit(&one, receipts([parts[0].clone()])).await;
    writer.commit(&other, receipts([receipt(0, 0)])).await;
    let calls = [
        (other, [0; 16]),
        (one.clone(), [1; 16]),
        (one.clone(), [0; 16]),
        (key("receipt2", b""), [0; 16]),
        (one.clone(), [0xff; 16]),
        (one, [0; 16]),
    ];
    let tables = writer.store.auxiliary();
    let expected = [&[receipt(0, 0)][..], &[], &parts, &[], &[largest], &parts];
    assert!(tables.receipts(&calls).await.unwrap() == expected);
    assert_eq!(tables.receipts(&[]).await, Ok(vec![]));
}

async fn a_receipt_counts_until_it_is_purged(writer: &Writer<'_>) {
    let key = key("expiry", b"a");
    let expiring = |id, expires| Receipt {
        expires,
        ..receipt(id, 0)
    };
    let all = [
        expiring(1, StoredTime::from_millis(1)),
        expiring(2, StoredTime::from_millis(FAR)),
        expiring(3, StoredTime::from_millis(FAR + 1)),
    ];
    writer.commit(&key, receipts(all.clone())).await;
    assert_eq!(writer.reader().receipts(&key, 1).await, all[..1]);
    for (now, left) in [(FAR - 1, [0, 1, 1]), (FAR, [0, 0, 1])] {
        tokio::join!(writer.purge(now), writer.purge(now));
        for (id, count) in (1..).zip(left) {
            assert_eq!(writer.reader().receipts(&key, id).await.len(), count);
        }
    }
    writer.commit(&key, receipts([receipt(1, 0)])).await;
    writer.purge(FAR).await;
    assert_eq!(writer.reader().receipts(&key, 1).await, [receipt(1, 0)]);
}

#[test]
fn a_short_run_purges_old_receipts_of_a_file_but_no_valid_ones_if_its_clock_is_ahead() {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    noex_testkit::retry_after_stall_on(&mut runtime, async || {
        const HOUR: u64 = 3_600_000;
        for ahead in [Duration::ZERO, Duration::from_hours(100_000)] {
            let folder = TempDir::new().unwrap();
            let url = file_url(&folder, "data");
            let key = key("expiry", b"a");
            let net = cluster(1).await;
            let node = net.node("a");
            let real_time = SystemTime::UNIX_EPOCH.elapsed().unwrap();
            let lag = real_time.saturating_sub(node.local().wall_clock());
            let now = StoredTime::ceil(real_time).as_millis();
            // The last one is from a caller whose clock is ahead.
            let expiries = [now - HOUR, now + HOUR, now + 24 * HOUR, now + 240 * HOUR]
                .map(StoredTime::from_millis);
            let all = (0..).zip(expiries).map(|(id, expires)| Receipt {
                expires,
                ..receipt(id, 0)
            });
            let rows = receipts(all);
            with(&url, async |writer| writer.commit(&key, rows).await).await;

            net.set_clock_offset("a", lag + ahead);
            let file = noex_store::open(&url).await.unwrap();
            Store::open(node.local(), Arc::clone(&file)).await.unwrap();
            let reader = Reader {
                tables: file.auxiliary(),
                lease: NO_LEASE,
            };
            let is_purged = async || reader.receipts(&key, 0).await.is_empty();
            eventually_within(Duration::from_secs(9), "it is purged", is_purged).await;
            for id in [1, 2, 3] {
                assert_eq!(reader.receipts(&key, id).await.len(), 1, "{ahead:?}");
            }
            net.stop("a").await;
        }
    });
}
