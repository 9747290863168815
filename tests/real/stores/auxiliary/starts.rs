//! What a starting server reads together with its state.

use noex_durable::backend::auxiliary::Receipt;
use noex_durable::backend::auxiliary_tables::LogPage;
use noex_durable::backend::{Key, StartRead, StartRows};

use super::writer::{Writer, entries, key, receipt, receipts, trim, view};

pub(super) async fn conform(writer: &Writer<'_>) {
    let keys = [b"full", b"gone", b"none"].map(|name| key("start", name));
    let [full, gone, none] = &keys;
    let unanswered = Receipt {
        reply: None,
        ..receipt(1, 0)
    };
    let mut rows = receipts([unanswered.clone(), receipt(1, 1), receipt(2, 0)]);
    rows.append(&entries(1..=5));
    rows.append(&trim(3));
    rows.append(&view(u64::MAX, "{}"));
    writer.commit(full, rows).await;
    let mut rows = receipts([receipt(3, 0)]);
    rows.append(&entries(1..=2));
    writer.commit(gone, rows).await;
    writer.delete(gone, trim(4)).await;

    let start = |key: &Key, has_history, calls: &[u8]| StartRead {
        key: key.clone(),
        has_log: has_history,
        has_view: has_history,
        calls: calls.iter().map(|id| [*id; 16]).collect(),
    };
    let starts = [
        start(none, true, &[1]),
        start(full, false, &[2]),
        start(full, true, &[1, 3]),
        start(gone, true, &[2, 3]),
    ];
    let store = writer.store;
    let (states, started) = store.read_for_starts(&keys, &starts).await.unwrap();
    assert_eq!(states, store.read(&keys).await.unwrap());

    let found = |bounds: Option<(u64, u64)>, view_digest, receipts| StartRows {
        log: bounds.map(|(first, next)| LogPage {
            first,
            next,
            entries: Vec::new(),
        }),
        view_digest,
        receipts,
    };
    let expected = [
        found(Some((1, 1)), None, vec![]),
        found(None, None, vec![receipt(2, 0)]),
        found(
            Some((3, 6)),
            Some(u64::MAX),
            vec![unanswered, receipt(1, 1)],
        ),
        found(Some((4, 4)), None, vec![receipt(3, 0)]),
    ];
    // A file has no round trips to save.
    if store.is_shared() {
        assert_eq!(started, expected);
    } else {
        assert_eq!(started, []);
    }
}
