//! A request for many pages is only answered up to a size.

use bytes::Bytes;
use noex_durable::backend::auxiliary::{AuxiliaryRows, Message};
use noex_durable::backend::auxiliary_tables::{ANSWER_BYTES, LogPosition, LogRead};
use noex_durable::backend::message_page::{MessageRead, RangeRead};
use noex_durable::backend::{Key, StoredTime};

use super::writer::{Writer, key, message, to};

const QUARTER: usize = ANSWER_BYTES / 4;

pub(super) async fn conform(writer: &Writer<'_>) {
    let [large, small, empty] = [b"l", b"s", b"e"].map(|name| key("answers", name));
    for (key, size) in [(&large, QUARTER), (&small, 1)] {
        let data = Bytes::from(vec![0; size]);
        let rows = AuxiliaryRows {
            entries: vec![(1, data.clone())],
            sent: vec![(
                to(key),
                Message {
                    data,
                    ..message("sender", "")
                },
            )],
            ..AuxiliaryRows::default()
        };
        writer.commit(key, rows).await;
    }

    let keys = [&large, &empty, &large, &large, &large, &empty, &small];
    assert_sizes(writer, &keys, &[QUARTER, 0, QUARTER, QUARTER, QUARTER]).await;
    let keys = [&large, &large, &large, &small, &large, &small];
    assert_sizes(writer, &keys, &[QUARTER, QUARTER, QUARTER, 1, QUARTER]).await;
    assert_sizes(writer, &[&small, &empty], &[1, 0]).await;
}

/// Asks for the messages and for the log of each key, and checks the size of each answered page.
async fn assert_sizes(writer: &Writer<'_>, keys: &[&Key], expected: &[usize]) {
    let tables = writer.reader().tables;
    let sizes_of = |pages: Vec<Vec<Message>>| {
        let size = |page: &Vec<Message>| page.first().map_or(0, |row| row.data.len());
        Vec::from_iter(pages.iter().map(size))
    };

    let reads = Vec::from_iter(keys.iter().map(|key| MessageRead::from(to(key))));
    let pages = tables.messages(writer.lease, &reads, StoredTime::ZERO);
    assert_eq!(sizes_of(pages.await.unwrap()), expected);

    let reads = Vec::from_iter(keys.iter().map(|&key| RangeRead {
        key: key.clone(),
        lanes: Bytes::new()..Bytes::from_static(&[2]),
        limit: 1,
    }));
    assert_eq!(sizes_of(tables.ranges(&reads).await.unwrap()), expected);

    let reads = Vec::from_iter(keys.iter().map(|&key| LogRead {
        key: key.clone(),
        from: LogPosition::After(0),
        limit: 1,
    }));
    let mut sizes = Vec::new();
    for page in tables.entries(writer.lease, &reads).await.unwrap() {
        sizes.push(page.entries.first().map_or(0, |(_, data)| data.len()));
    }
    assert_eq!(sizes, expected);
}
