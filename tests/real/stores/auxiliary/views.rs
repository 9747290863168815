//! How views are stored and listed.

use std::ops::Bound::{Excluded, Included, Unbounded};

use noex_durable::backend::auxiliary::AuxiliaryRows;
use noex_durable::backend::auxiliary_tables::{PAGE_BYTES, PAGE_ROWS};
use serde_json::json;

use super::writer::{Writer, commit, key, view};
use crate::stores::conformance::row;

pub(super) async fn conform(writer: &Writer<'_>) {
    a_view_stays_until_it_is_replaced(writer).await;
    views_are_listed_by_key(writer).await;
    a_page_ends_at_its_limits(writer).await;
}

async fn a_view_stays_until_it_is_replaced(writer: &Writer<'_>) {
    let none = key("view", b"none");
    let key = key("view", b"a");
    let value = json!({"text": "'); \"ä\" \\ \n", "numbers": [u64::MAX, -1, 0.5], "no": null});
    writer.commit(&key, view(0, "[]")).await;
    writer
        .commit(&key, view(u64::MAX, &value.to_string()))
        .await;
    writer.commit(&key, AuxiliaryRows::default()).await;
    let plain = vec![writer.next(&key).await.into()];
    assert_eq!(writer.write(plain).await, Ok(vec![]));
    let tables = writer.store.auxiliary();
    let digest = Some(u64::MAX);
    let digests = tables.view_digests(&[key.clone(), none, key]).await;
    assert_eq!(digests, Ok(vec![digest, None, digest]));
    assert_eq!(tables.view_digests(&[]).await, Ok(vec![]));
    let listed = writer.reader().views("view", Unbounded, 9).await;
    assert_eq!(listed, [(b"a".into(), u64::MAX, value)]);
}

async fn views_are_listed_by_key(writer: &Writer<'_>) {
    let keys: [&[u8]; 5] = [b"", b"a", b"a\0", b"ab", b"\xff"];
    let commits = ["views", "views2"].iter().flat_map(|kind| {
        (0..5).map(|it| commit(row(kind, keys[it], 1), view(it as u64, &it.to_string())))
    });
    assert_eq!(writer.write(commits.collect()).await, Ok(vec![]));
    for (from, limit, expected) in [
        (Unbounded, usize::MAX, 0..5),
        (Unbounded, 2, 0..2),
        (Included(keys[1]), 2, 1..3),
        (Excluded(keys[0]), 1, 1..2),
        (Excluded(keys[1]), 9, 2..5),
        (Included(b"aa"), 9, 3..5),
        (Excluded(keys[4]), 9, 0..0),
    ] {
        let expected = expected.map(|it| (keys[it].to_vec(), it as u64, json!(it)));
        let listed = writer.reader().views("views", from, limit).await;
        assert_eq!(listed, Vec::from_iter(expected), "{from:?}");
    }
}

async fn a_page_ends_at_its_limits(writer: &Writer<'_>) {
    for (kind, size, expected) in [
        ("many views", 2, PAGE_ROWS),
        ("large views", PAGE_BYTES / 4, 4),
    ] {
        let rows = view(1, &format!("\"{}\"", "x".repeat(size - 2)));
        let commits =
            (0..=expected).map(|it| commit(row(kind, &it.to_be_bytes(), 1), rows.clone()));
        assert_eq!(writer.write(commits.collect()).await, Ok(vec![]));
        assert_eq!(
            writer.reader().views(kind, Unbounded, 1_000).await.len(),
            expected
        );
    }
}
