//! How receipts are found and purged.

use noex_durable::backend::auxiliary::Receipt;

use super::writer::{FAR, Writer, key, receipt, receipts};

pub(super) async fn conform(writer: &Writer<'_>) {
    each_call_gets_its_own_receipts_ordered_by_part(writer).await;
    a_receipt_counts_until_it_is_purged(writer).await;
}

async fn each_call_gets_its_own_receipts_ordered_by_part(writer: &Writer<'_>) {
    let (one, other) = (key("receipt", b""), key("receipt", b"\0"));
    let with_reply = |id, part, reply: Option<Vec<u8>>| Receipt {
        reply: reply.map(Into::into),
        ..receipt(id, part)
    };
    let parts = [with_reply(0, 0, None), with_reply(0, 1, Some(vec![]))];
    let largest = Receipt {
        expires: i64::MAX as u64,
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
    let all = [expiring(1, 1), expiring(2, FAR), expiring(3, FAR + 1)];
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
