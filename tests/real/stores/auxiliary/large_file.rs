//! Tests the reads of a file that take several steps, or skip many rows.

use std::fs;

use tempfile::TempDir;

use super::writer::{FAR, key, message, parked, sent_rows, text, timer, to, with};
use crate::cli::program::file_url;

#[tokio::test]
async fn contract_c95_a_file_counts_and_lists_a_backlog_that_takes_several_steps() {
    let folder = TempDir::new().unwrap();
    with(&file_url(&folder, "data"), async |writer| {
        let mut messages = vec![parked(message("a", "first")), timer("distant", FAR)];
        messages.extend(vec![message("a", "blocked"); 5_000]);
        messages.extend(vec![message("b", "ready"); 5_000]);
        messages.push(parked(message("c", "last")));
        let key = key("k", b"a");
        for part in messages.chunks(1_000) {
            let sent = part.iter().map(|message| (to(&key), message.clone()));
            writer.commit(&key, sent_rows(sent)).await;
        }

        let backlog = writer.reader().backlog("k", 2_000).await.remove(0);
        assert_eq!((backlog.waiting, backlog.parked), (10_000, 2));
        let listed = writer.reader().list("k", true).await;
        let texts = Vec::from_iter(listed.iter().map(|(_, message)| text(message)));
        assert_eq!(texts, ["first", "last"]);
    })
    .await;
}

#[tokio::test]
async fn contract_c95_a_receiver_in_a_file_does_not_read_all_its_blocked_lanes() {
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "data");
    let key = key("k", b"a");
    let ready = ["0010", "0256", "0400", "0999"];
    with(&url, async |writer| {
        let sent = (0..1_000).map(|number| {
            let lane = format!("{number:04}");
            if ready.contains(&&*lane) {
                (to(&key), message(&lane, &lane))
            } else {
                (to(&key), parked(message(&lane, &format!("parked {lane}"))))
            }
        });
        writer.commit(&key, sent_rows(sent)).await;
    })
    .await;

    // A read that passes this row fails.
    let path = folder.path().join("data");
    let mut bytes = fs::read(&path).unwrap();
    let position = bytes.windows(11).position(|text| text == b"parked 0700");
    bytes[position.unwrap()] ^= 1;
    fs::write(&path, bytes).unwrap();
    with(&url, async |writer| {
        assert_eq!(writer.reader().ready(&key, FAR).await, ready);
    })
    .await;
}
