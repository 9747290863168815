//! When a commit or a replacement writes its auxiliary rows.

use std::sync::Arc;

use noex_durable::backend::auxiliary::AuxiliaryRows;
use noex_durable::backend::{BackendError, Key, NO_LEASE, Replacement, Row, StoredTime, Version};

use super::writer::{
    FAR, Reader, Writer, all_rows, commit, deleted, entries, key, receipt, receipts, to, trim, view,
};
use crate::stores::conformance::{read, row};

pub(super) async fn conform(writer: &mut Writer<'_>) {
    rows_are_written_only_if_the_version_advances(writer).await;
    a_repeated_commit_does_not_bring_back_a_handled_message(writer).await;
    a_plain_commit_in_the_same_batch_keeps_its_own_rule(writer).await;
    bad_data_leaves_the_whole_batch_unwritten(writer).await;
    a_deletion_removes_only_the_timers_and_the_view(writer).await;
    a_deleted_state_keeps_its_version(writer).await;
    a_replacement_writes_its_rows_unless_it_is_refused(writer).await;
    a_removed_lease_writes_no_rows_and_no_lease_reads_them(writer).await;
}

/// Asserts that `key` has the rows of [`all_rows`] for exactly these marks.
pub(super) async fn assert_has(reader: Reader<'_>, key: &Key, marks: &[u8]) {
    for n in 1..=9 {
        let count = reader.receipts(key, n).await.len();
        assert_eq!(count, usize::from(marks.contains(&n)), "{key:?} {n}");
    }
    let named = |name: &'static str| marks.iter().map(move |n| format!("{name} {n}"));
    let expected = Vec::from_iter(named("timer").chain(named("sent")));
    assert_eq!(reader.ready(key, FAR).await, expected, "{key:?}");
    let numbers = Vec::from_iter(marks.iter().map(|it| u64::from(*it)));
    assert_eq!(reader.digest(key).await.as_ref(), numbers.last(), "{key:?}");
    assert_eq!(reader.log(key).await.2, numbers, "{key:?}");
}

async fn rows_are_written_only_if_the_version_advances(writer: &mut Writer<'_>) {
    for (kind, confirmed) in [("exact same", 5..=6), ("exact other", 6..=6)] {
        // Any version may follow a missing row.
        let old = [4, 5, 6, 7].map(|it| row(kind, &[it], 5));
        let first = |it: &Row| commit(it.clone(), all_rows(&it.key, 1));
        assert_eq!(
            writer.write(old.iter().map(first).collect()).await,
            Ok(vec![])
        );
        if kind == "exact other" {
            writer.change_lease().await;
        }
        let new = [4, 5, 6, 7].map(|it| Row {
            due: Some(StoredTime::from_millis(1)),
            data: Some("new".into()),
            ..row(kind, &[it], it.into())
        });
        // The second batch is a retry.
        for _ in 0..2 {
            let second = |it: &Row| commit(it.clone(), all_rows(&it.key, 2));
            let refused = writer
                .write(new.iter().map(second).collect())
                .await
                .unwrap();
            for (old, new) in old.iter().zip(&new) {
                let is_confirmed = confirmed.contains(&new.version.get());
                assert_eq!(refused.contains(&new.key), !is_confirmed, "{new:?}");
                let (state, marks) = match new.version.get() {
                    6 => (new, &[1, 2][..]),
                    _ => (old, &[1][..]),
                };
                assert_eq!(read(writer.store, new).await.as_ref(), Some(state));
                assert_has(writer.reader(), &new.key, marks).await;
            }
        }
    }
}

async fn a_repeated_commit_does_not_bring_back_a_handled_message(writer: &Writer<'_>) {
    let sender = row("repeat", b"from", 1);
    let receiver = key("repeat", b"to");
    let batch = || vec![commit(sender.clone(), all_rows(&receiver, 1))];
    assert_eq!(writer.write(batch()).await, Ok(vec![]));
    writer.take(&receiver, "sent 1").await;
    assert_eq!(writer.write(batch()).await, Ok(vec![]));
    assert_eq!(writer.reader().messages(&receiver, FAR).await, []);
}

async fn a_plain_commit_in_the_same_batch_keeps_its_own_rule(writer: &Writer<'_>) {
    let batch = |version| {
        let [empty, plain] = [b"a", b"b"].map(|it| row("mixed", it, version));
        vec![commit(empty, AuxiliaryRows::default()), plain.into()]
    };
    assert_eq!(writer.write(batch(1)).await, Ok(vec![]));
    assert_eq!(writer.write(batch(3)).await, Ok(vec![key("mixed", b"a")]));
    for stored in [row("mixed", b"a", 1), row("mixed", b"b", 3)] {
        assert_eq!(read(writer.store, &stored).await, Some(stored));
    }
}

async fn bad_data_leaves_the_whole_batch_unwritten(writer: &Writer<'_>) {
    let [before, bad, after] = [b"a", b"b", b"c"].map(|it| key("bad", it));
    writer.commit(&bad, all_rows(&bad, 1)).await;
    let twice = receipts([receipt(2, 0), receipt(2, 0)]);
    for rows in [receipts([receipt(1, 0)]), twice, entries([1])] {
        let plain = writer.next(&before).await;
        let good = writer.next(&after).await;
        let batch = vec![
            plain.clone().into(),
            commit(writer.next(&bad).await, rows),
            commit(good.clone(), all_rows(&after, 1)),
        ];
        let outcome = writer.write(batch).await;
        assert!(
            matches!(outcome, Err(BackendError::BadData(_))),
            "{outcome:?}"
        );
        assert_eq!(read(writer.store, &plain).await, None);
        assert_eq!(read(writer.store, &good).await, None);
        assert_eq!(writer.next(&bad).await.version, Version::new(2));
    }
    assert_has(writer.reader(), &bad, &[1]).await;
    assert_has(writer.reader(), &after, &[]).await;
}

async fn a_deletion_removes_only_the_timers_and_the_view(writer: &Writer<'_>) {
    let [gone, neighbour] = [&b"a"[..], b"a\0"].map(|it| key("gone", it));
    for (key, n) in [(&gone, 1), (&gone, 2), (&neighbour, 1)] {
        writer.commit(key, all_rows(key, n)).await;
    }
    writer.fail(&gone, "timer 2", 9).await;
    let mut rows = all_rows(&gone, 3);
    rows.delete_state();
    writer.delete(&gone, rows).await;
    let reader = writer.reader();
    assert_eq!(
        reader.ready(&gone, FAR).await,
        ["sent 1", "sent 2", "sent 3"]
    );
    assert_eq!(reader.backlog("gone", FAR).await[0].waiting, 5);
    assert_eq!(reader.digest(&gone).await, None);
    assert_eq!(reader.log(&gone).await, (1, 4, vec![1, 2, 3]));
    for n in [1, 3] {
        assert_eq!(reader.receipts(&gone, n).await, [receipt(n, 0)]);
    }
    assert_has(reader, &neighbour, &[1]).await;
}

async fn a_deleted_state_keeps_its_version(writer: &Writer<'_>) {
    let state = |it| row("kept", b"a", it);
    let receiver = key("kept", b"b");
    let first = commit(state(1), AuxiliaryRows::default());
    let mut rows = all_rows(&receiver, 1);
    rows.delete_state();
    let last = commit(deleted(state(2)), rows);
    for commit in [&first, &last, &last] {
        assert_eq!(writer.write(vec![commit.clone()]).await, Ok(vec![]));
    }
    assert_eq!(writer.reader().ready(&receiver, 0).await, ["sent 1"]);
    writer.purge(1).await;
    for late in [first, state(1).into()] {
        assert_eq!(writer.write(vec![late]).await, Ok(vec![state(1).key]));
    }
    assert_eq!(read(writer.store, &state(0)).await, Some(deleted(state(2))));
    // This also holds if the commit has no rows.
    writer.delete(&state(0).key, AuxiliaryRows::default()).await;
    assert_eq!(writer.write(vec![last]).await, Ok(vec![state(1).key]));
    assert_eq!(writer.write(vec![state(4).into()]).await, Ok(vec![]));
    assert_eq!(read(writer.store, &state(0)).await, Some(state(4)));
}

async fn a_replacement_writes_its_rows_unless_it_is_refused(writer: &Writer<'_>) {
    let [changed, stale, gone] = [b"a", b"b", b"c"].map(|it| row("replaced", it, 1));
    for it in [&changed, &stale, &gone] {
        writer.commit(&it.key, all_rows(&it.key, 1)).await;
    }
    writer.commit(&stale.key, AuxiliaryRows::default()).await;
    let replacement = |old: &Row, new: Row, mut rows: AuxiliaryRows| {
        rows.append(&trim(2));
        let old = old.clone();
        let auxiliary = Some(Arc::new(rows));
        Replacement {
            old,
            new,
            auxiliary,
        }
    };
    let all = [
        replacement(&changed, changed.clone(), view(9, "{}")),
        replacement(&stale, stale.clone(), view(9, "{}")),
        replacement(
            &gone,
            deleted(row("replaced", b"c", 2)),
            AuxiliaryRows::default(),
        ),
    ];
    let refused = writer.store.replace(writer.lease, all.into()).await;
    assert_eq!(refused, Ok(vec![stale.key.clone()]));
    let reader = writer.reader();
    assert_has(reader, &stale.key, &[1]).await;
    for (key, digest, ready) in [(&changed.key, Some(9), 2), (&gone.key, None, 1)] {
        assert_eq!(reader.digest(key).await, digest);
        assert_eq!(reader.log(key).await, (2, 2, vec![]));
        assert_eq!(reader.ready(key, FAR).await.len(), ready);
    }
    assert_eq!(writer.next(&gone.key).await.version, Version::new(3));
}

async fn a_removed_lease_writes_no_rows_and_no_lease_reads_them(writer: &mut Writer<'_>) {
    let key = key("fenced", b"a");
    let old = writer.lease;
    writer.commit(&key, all_rows(&key, 1)).await;
    writer.change_lease().await;
    let late = [commit(writer.next(&key).await, all_rows(&key, 2))];
    let outcome = writer.store.write(old, late.into()).await;
    assert_eq!(outcome, Err(BackendError::LeaseLost));
    let tables = writer.store.auxiliary();
    let lease = NO_LEASE;
    assert_has(Reader { tables, lease }, &key, &[1]).await;
    // A removed lease may fail, but it must not find less.
    match tables
        .messages(old, &[to(&key).into()], StoredTime::from_millis(FAR))
        .await
    {
        Ok(pages) => assert_eq!(pages[0].len(), 2),
        Err(error) => assert_eq!(error, BackendError::LeaseLost),
    }
}
