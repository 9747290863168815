//! How logs are read and trimmed.

use noex_durable::backend::auxiliary::AuxiliaryRows;
use noex_durable::backend::auxiliary_tables::LogPosition::{After, Before};
use noex_durable::backend::auxiliary_tables::{LogPage, LogRead, PAGE_BYTES, PAGE_ROWS};

use super::writer::{FAR, Writer, deleted, entries, entry, key, trim, view};

const HIGHEST: u64 = i64::MAX as u64;

pub(super) async fn conform(writer: &Writer<'_>) {
    pages_go_in_both_directions_and_skip_what_is_trimmed(writer).await;
    the_numbers_go_on_after_everything_is_trimmed(writer).await;
    the_numbers_of_a_deleted_log_outlast_each_purge(writer).await;
    a_remnant_hides_no_entry_and_never_goes_down(writer).await;
    a_deletion_that_knows_no_log_and_no_view_removes_both(writer).await;
    a_page_ends_at_its_limits(writer).await;
}

async fn pages_go_in_both_directions_and_skip_what_is_trimmed(writer: &Writer<'_>) {
    let [below, log, above, none] = [&b""[..], b"\0", b"\0\0", b"n"].map(|it| key("log", it));
    for key in [&below, &log, &above] {
        writer.commit(key, entries(1..=4)).await;
    }
    let first = Some(3);
    writer
        .commit(
            &log,
            AuxiliaryRows {
                first,
                ..entries(5..=7)
            },
        )
        .await;
    let page = |first, next, numbers: &[u64]| LogPage {
        first,
        next,
        entries: numbers.iter().copied().map(entry).collect(),
    };
    let cases = [
        (&log, After(0), 9, page(3, 8, &[3, 4, 5, 6, 7])),
        (&log, After(3), 2, page(3, 8, &[4, 5])),
        (&log, After(7), 2, page(3, 8, &[])),
        (&log, After(HIGHEST), 2, page(3, 8, &[])),
        (&log, After(0), 0, page(3, 8, &[])),
        (&none, After(0), 2, page(1, 1, &[])),
        (&log, Before(HIGHEST), 2, page(3, 8, &[7, 6])),
        (&log, Before(5), 9, page(3, 8, &[4, 3])),
        (&log, Before(2), 9, page(3, 8, &[])),
        (&log, Before(0), 9, page(3, 8, &[])),
        (&none, Before(HIGHEST), 2, page(1, 1, &[])),
        (&below, Before(9), 9, page(1, 5, &[4, 3, 2, 1])),
        (&above, After(0), 9, page(1, 5, &[1, 2, 3, 4])),
    ];
    let reads = cases.each_ref().map(|&(key, from, limit, _)| LogRead {
        key: key.clone(),
        from,
        limit,
    });
    let tables = writer.store.auxiliary();
    // A purge changes no answer.
    for _ in 0..2 {
        let pages = tables.entries(writer.lease, &reads).await.unwrap();
        assert_eq!(pages, cases.each_ref().map(|it| it.3.clone()));
        writer.purge(1).await;
    }
    assert_eq!(tables.entries(writer.lease, &[]).await, Ok(vec![]));
}

async fn the_numbers_go_on_after_everything_is_trimmed(writer: &Writer<'_>) {
    let key = key("trimmed", b"a");
    let assert_log = async |expected: (u64, u64, Vec<u64>)| {
        assert_eq!(writer.reader().log(&key).await, expected);
        writer.purge(1).await;
        assert_eq!(writer.reader().log(&key).await, expected);
    };
    let first = Some(3);
    writer
        .commit(
            &key,
            AuxiliaryRows {
                first,
                ..entries(1..=2)
            },
        )
        .await;
    assert_log((3, 3, vec![])).await;
    writer.commit(&key, entries(3..=4)).await;
    assert_log((3, 5, vec![3, 4])).await;
    writer.delete(&key, trim(5)).await;
    assert_log((5, 5, vec![])).await;
    writer.commit(&key, entries([5])).await;
    assert_log((5, 6, vec![5])).await;
    // Only an entry that is really gone can be written again.
    writer.commit(&key, entries([4])).await;
}

async fn the_numbers_of_a_deleted_log_outlast_each_purge(writer: &Writer<'_>) {
    let log = key("lives", b"a");
    let mut first = 1;
    for count in [3, 1, 0, 5] {
        let numbers = first..first + count;
        writer.commit(&log, entries(numbers.clone())).await;
        let expected = (first, numbers.end, Vec::from_iter(numbers.clone()));
        assert_eq!(writer.reader().log(&log).await, expected);
        first = numbers.end + 1;
        writer.delete(&log, trim(first)).await;
        writer.purge(FAR).await;
        assert_eq!(writer.reader().log(&log).await, (first, first, vec![]));
    }
    for other in [key("lives", b"b"), key("other lives", b"a")] {
        assert_eq!(writer.reader().log(&other).await, (1, 1, vec![]));
    }
}

async fn a_deletion_that_knows_no_log_and_no_view_removes_both(writer: &Writer<'_>) {
    let reader = writer.reader();
    for (kind, is_plain) in [("unknown", true), ("unknown too", false)] {
        let [full, trimmed, none, kept] = [b"a", b"b", b"c", b"d"].map(|it| key(kind, it));
        for key in [&full, &trimmed, &kept] {
            writer.commit(key, entries(1..=3)).await;
            writer.commit(key, view(7, "{}")).await;
        }
        writer.commit(&trimmed, trim(4)).await;
        writer.purge(1).await;

        // The second deletion finds nothing to delete.
        for _deletion in 0..2 {
            for (key, first) in [(&full, 5), (&trimmed, 5), (&none, 1)] {
                if is_plain {
                    let deletion = deleted(writer.next(key).await).into();
                    assert_eq!(writer.write(vec![deletion]).await, Ok(vec![]));
                } else {
                    writer.delete(key, AuxiliaryRows::default()).await;
                }
                assert_eq!(reader.digest(key).await, None);
                assert_eq!(reader.log(key).await, (first, first, vec![]));
                writer.purge(FAR).await;
                assert_eq!(reader.log(key).await, (first, first, vec![]));
            }
        }
        assert_eq!(reader.digest(&kept).await, Some(7));
        assert_eq!(reader.log(&kept).await, (1, 4, vec![1, 2, 3]));
    }
}

/// Release 0.1.1 does not read remnants, so it can begin a log at 1 again.
async fn a_remnant_hides_no_entry_and_never_goes_down(writer: &Writer<'_>) {
    let log = key("begun again", b"a");
    writer.delete(&log, trim(9)).await;
    // PostgreSQL keeps the trim for a day, so this replaces it.
    writer.commit(&log, trim(1)).await;
    assert_eq!(writer.reader().log(&log).await, (9, 9, vec![]));
    writer.commit(&log, entries(1..=2)).await;
    assert_eq!(writer.reader().log(&log).await, (1, 3, vec![1, 2]));
    writer.delete(&log, trim(4)).await;
    writer.purge(FAR).await;
    assert_eq!(writer.reader().log(&log).await, (9, 9, vec![]));
}

#[test]
fn the_key_of_a_remnant_keeps_its_bytes() {
    let server = key("chat", b"\xa3ada");
    let remnant = server.remnant();
    let bytes = b"\xc0\x1b\x8e\xab\xe2\xe0\xe9\x9c\xe1\x45\x6e\xf4\x34\xfb\xd3\x5c\x51";
    assert_eq!(remnant, key("chat", bytes));
    assert!(remnant.is_remnant() && !server.is_remnant());
}

async fn a_page_ends_at_its_limits(writer: &Writer<'_>) {
    let quarter = PAGE_BYTES / 4;
    for (size, count, expected) in [
        (0, PAGE_ROWS + 1, PAGE_ROWS),
        (quarter, 5, 4),
        (quarter - 1, 6, 5),
    ] {
        let key = key("long", &[count as u8]);
        let count = count as u64;
        let expected = expected as u64;
        let entries = (1..=count).map(|it| (it, vec![0; size].into())).collect();
        writer
            .commit(
                &key,
                AuxiliaryRows {
                    entries,
                    ..AuxiliaryRows::default()
                },
            )
            .await;
        let numbers = Vec::from_iter(1..=expected);
        assert_eq!(writer.reader().log(&key).await, (1, count + 1, numbers));
        let page = writer.reader().page(&key, Before(HIGHEST), 1_000).await;
        let numbers = (1..=count).rev().take(expected as usize);
        assert!(page.entries.iter().map(|it| it.0).eq(numbers));
    }
}
