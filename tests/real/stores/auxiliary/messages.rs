//! How messages and timers are stored, read, scanned, listed and settled.

use std::ops::Range;

use noex_durable::backend::auxiliary::{
    AuxiliaryRows, DISCARDED, Message, MessageNumber, NextAttempt, Receiver, ReceiverSlot,
};
use noex_durable::backend::auxiliary_tables::{
    Backlog, DueMessage, MessageList, PAGE_BYTES, PAGE_ROWS, RowVerdict,
};
use noex_durable::backend::message_page::{LaneRead, MessageRead, RangeRead};
use noex_durable::backend::{BackendError, Key, StoredTime};

use super::writer::{
    FAR, SLOT, Writer, failed, key, message, parked, removal, sent_rows, set, text, timer, to,
};

pub(super) async fn conform(writer: &Writer<'_>) {
    numbers_rise_in_the_order_of_sending(writer).await;
    a_page_has_the_due_rows_and_then_the_new_ones(writer).await;
    a_failed_message_blocks_only_the_rest_of_its_lane(writer).await;
    the_limits_hold_for_each_part_of_a_page(writer).await;
    a_scan_finds_each_server_and_due_once(writer).await;
    a_list_is_ordered_by_key_and_id(writer).await;
    only_a_parked_message_is_settled(writer).await;
    a_row_with_trials_counts_as_parked(writer).await;
    the_backlog_counts_what_is_due_has_failed_or_is_parked(writer).await;
    lanes_share_a_page_and_a_read_can_begin_at_any_of_them(writer).await;
    a_long_lane_is_parked_and_retried_as_it_was(writer).await;
    a_commit_is_refused_if_its_message_is_gone(writer).await;
    a_kept_timer_only_gets_new_data_if_it_is_due_no_later_or_parked(writer).await;
    a_job_has_no_number_and_stays_parked_if_its_queue_stores_it_again(writer).await;
    a_job_that_is_given_up_gets_another_stage_and_loses_its_data(writer).await;
    a_read_can_begin_and_end_at_a_time(writer).await;
    a_range_has_the_first_rows_of_its_lanes(writer).await;
}

async fn a_job_that_is_given_up_gets_another_stage_and_loses_its_data(writer: &Writer<'_>) {
    let reader = writer.reader();
    for stage in [0xfc, 0xfd, 0xfe] {
        let queue = key("given up", &[stage]);
        let mut job = parked(timer("job", 5));
        job.id.lane = [&[0, stage][..], &[7; 16]].concat().into();
        writer.commit(&queue, set([job.clone()])).await;

        let rows = [(queue.clone(), job.id.clone())];
        for count in [1, 0] {
            assert_eq!(
                reader.tables.settle(&rows, RowVerdict::GiveUp).await,
                Ok(count)
            );
        }
        let left = RowVerdict::GiveUp.apply(job.clone()).unwrap();
        assert!(left.id != job.id && left.data.is_empty());
        assert_eq!(reader.messages(&queue, FAR).await, [left]);
    }
}

async fn a_read_can_begin_and_end_at_a_time(writer: &Writer<'_>) {
    let key = key("from", b"a");
    let timers = [timer("a", 5), timer("b", 6), timer("c", 7), timer("d", 8)];
    writer.commit(&key, set(timers)).await;
    let reads = [(6, 9), (9, 9), (1, 6)].map(|(from, until)| MessageRead {
        from: NextAttempt::from_stored(from),
        until: NextAttempt::from_stored(until),
        ..to(&key).into()
    });
    let tables = writer.reader().tables;
    let pages = tables.messages(writer.lease, &reads, StoredTime::from_millis(7));
    let pages = pages.await.unwrap();
    assert_eq!(String::from_iter(pages[0].iter().map(text)), "bc");
    assert_eq!(pages[1], []);
    assert_eq!(String::from_iter(pages[2].iter().map(text)), "ab");
}

async fn a_range_has_the_first_rows_of_its_lanes(writer: &Writer<'_>) {
    let own = key("ranges", b"a");
    let next = key("ranges", b"b");
    let timers = [timer("a", 9), parked(timer("a\0", 8)), timer("b", 7)];
    writer.commit(&own, set(timers)).await;
    writer.commit(&next, set([timer("c", 5)])).await;

    let lane = |name| timer(name, 1).id.lane;
    let ranges = [
        ("a", "z", 9),
        ("a", "z", 1),
        ("a", "a\0", 9),
        ("a\0", "b", 9),
        ("b", "a", 9),
    ];
    let reads = ranges.map(|(from, before, limit)| RangeRead {
        key: own.clone(),
        lanes: lane(from)..lane(before),
        limit,
    });
    let found = writer.reader().tables.ranges(&reads).await.unwrap();
    let texts = found
        .iter()
        .map(|rows| String::from_iter(rows.iter().map(text)));
    assert_eq!(Vec::from_iter(texts), ["aa\0b", "a", "a", "a\0", ""]);
}

async fn a_job_has_no_number_and_stays_parked_if_its_queue_stores_it_again(writer: &Writer<'_>) {
    let queue = key("queue", b"a");
    let mut job = timer("job", 5);
    job.id.lane = [&[0, 0xfe][..], &[7; 16]].concat().into();
    let sent = sent_rows([(to(&queue), job.clone())]);
    writer.commit(&key("owner", b""), sent).await;
    assert_eq!(writer.reader().messages(&queue, 5).await, [job.clone()]);

    let rows = [(queue.clone(), job.id.clone())];
    let tables = writer.store.auxiliary();
    assert_eq!(tables.settle(&rows, RowVerdict::Park).await, Ok(1));
    job.data = "with a step".into();
    let mut again = set([job.clone()]);
    again.expected.insert(job.id.clone());
    writer.commit(&queue, again).await;
    let stored = writer.find(&queue, "with a step").await;
    assert_eq!((stored.due, stored.failures), (NextAttempt::PARKED, 1));
}

async fn numbers_rise_in_the_order_of_sending(writer: &Writer<'_>) {
    let [a, b, none] = [&b"a"[..], b"", b"a\0"].map(|it| key("order", it));
    let sent = [
        (&a, "y", "1"),
        (&b, "z", "2"),
        (&a, "z", "3"),
        (&a, "z", "4"),
    ];
    writer.send(&sent).await;
    let highest = writer.find(&a, "4").await.id.number;
    writer.take(&a, "4").await;
    let later = sent_rows([(to(&a), message("zz", "5"))]);
    writer.commit(&key("earlier kind", b""), later).await;
    let tables = writer.store.auxiliary();
    let receivers = [&a, &none, &b, &a].map(|key| to(key).into());
    let pages = tables
        .messages(writer.lease, &receivers, StoredTime::ZERO)
        .await
        .unwrap();
    let texts = pages.iter().map(|it| it.iter().map(text).collect());
    assert_eq!(Vec::<String>::from_iter(texts), ["135", "", "2", "135"]);
    let [n1, n2, n3, n5] = [(0, 0), (2, 0), (0, 1), (0, 2)].map(|it| pages[it.0][it.1].id.number);
    assert!([MessageNumber::TIMER, n1, n2, n3, highest, n5].is_sorted_by(|a, b| a < b));
    let mut expected = message("zz", "5");
    expected.id.number = n5;
    assert_eq!(pages[0][2], expected);
    assert_eq!(
        tables.messages(writer.lease, &[], StoredTime::ZERO).await,
        Ok(vec![])
    );
}

async fn a_page_has_the_due_rows_and_then_the_new_ones(writer: &Writer<'_>) {
    let key = key("timed", b"a");
    let reader = writer.reader();
    writer
        .send(&[(&key, "a", "new"), (&key, "b", "failed")])
        .await;
    let failed = writer.fail(&key, "failed", 20).await;
    let timers = [
        timer("a", 300),
        timer("b", 1),
        timer("c", NextAttempt::LATEST.time().as_millis()),
    ];
    writer.commit(&key, set(timers.clone())).await;
    assert_eq!(reader.ready(&key, 0).await, ["new"]);
    assert_eq!(reader.ready(&key, 299).await, ["b", "failed", "new"]);
    let expected = [timers[1].clone(), failed, timers[0].clone()];
    assert_eq!(reader.messages(&key, 300).await[..3], expected);
    assert_eq!(
        reader
            .ready(&key, NextAttempt::LATEST.time().as_millis())
            .await
            .len(),
        5
    );

    let mut rows = set([Message {
        data: "moved".into(),
        ..timer("a", 2)
    }]);
    rows.append(&removal(&timers[1]));
    rows.append(&removal(&timer("unknown", 1)));
    writer.commit(&key, rows).await;
    assert_eq!(reader.ready(&key, 300).await, ["moved", "failed", "new"]);
    assert_eq!(
        reader.messages(&key, 2).await[0].since,
        StoredTime::from_millis(2)
    );
}

async fn a_failed_message_blocks_only_the_rest_of_its_lane(writer: &Writer<'_>) {
    let other = key("lane", b"b");
    let key = key("lane", b"a");
    let reader = writer.reader();
    writer
        .send(&["1", "2", "3", "4", "5"].map(|it| (&key, "a", it)))
        .await;
    writer.send(&[(&key, "a\0", "x"), (&other, "a", "y")]).await;
    writer.fail(&key, "4", 9).await;
    writer.fail(&key, "2", 10).await;
    writer.send(&[(&key, "a", "6")]).await;
    assert_eq!(reader.ready(&key, 9).await, ["1", "x"]);
    assert_eq!(reader.ready(&key, 10).await, ["2", "1", "x"]);
    assert_eq!(reader.ready(&other, 0).await, ["y"]);
    let read = |from, limit| LaneRead {
        key: key.clone(),
        from,
        limit,
    };
    let [first, second] = [writer.find(&key, "1").await, writer.find(&key, "2").await];
    let reads = [
        read(message("a", "").id, 7),
        read(message("", "").id, 7),
        read(second.id.clone(), 2),
    ];
    let fronts = reader.tables.lanes(&reads).await.unwrap();
    let fronts = Vec::from_iter(
        fronts
            .iter()
            .map(|front| front.map(|front| (front.number, front.due, front.length))),
    );
    assert_eq!(
        fronts,
        [
            Some((first.id.number, first.due, 6)),
            None,
            Some((second.id.number, second.due, 2))
        ]
    );
    writer.take(&key, "2").await;
    assert_eq!(reader.ready(&key, 10).await, ["4", "1", "x", "3"]);
    writer.take(&key, "4").await;
    assert_eq!(reader.ready(&key, 10).await, ["1", "x", "3", "5", "6"]);
}

async fn the_limits_hold_for_each_part_of_a_page(writer: &Writer<'_>) {
    let quarter = PAGE_BYTES / 4;
    for (kind, size, count, expected) in [
        ("page rows", 1, PAGE_ROWS + 1, PAGE_ROWS),
        ("page full", quarter, 5, 4),
        ("page over", quarter - 1, 6, 5),
    ] {
        let key = key(kind, b"a");
        let data = "x".repeat(size);
        let timers = (1..=count).map(|it| Message {
            data: data.clone().into(),
            ..timer(&it.to_string(), it as u64)
        });
        let mut rows = set(timers);
        rows.sent = vec![(to(&key), message("a", &data)); count];
        writer.commit(&key, rows).await;
        let page = writer.reader().messages(&key, FAR).await;
        let dues = (1..=expected as u64).chain(vec![0; expected]);
        assert!(page.iter().map(|it| it.due.to_stored()).eq(dues), "{kind}");
        let list = MessageList {
            kind: kind.into(),
            is_parked_only: false,
            after: None,
        };
        let listed = writer.store.auxiliary().list_messages(&list).await.unwrap();
        assert_eq!(listed.len(), expected, "{kind}");
        assert_eq!(writer.reader().list(kind, false).await.len(), 2 * count);
    }
}

async fn a_scan_finds_each_server_and_due_once(writer: &Writer<'_>) {
    let servers = [
        (ReceiverSlot::NAMED, &b"n"[..]),
        (ReceiverSlot::entity(0), b""),
        (ReceiverSlot::entity(0), b"\0"),
        (ReceiverSlot::entity(5), b"s"),
        (ReceiverSlot::entity(1_023), b"l"),
    ];
    for (slot, name) in servers {
        let key = key("scanned", name);
        let mut rows = set([
            timer("a", 9),
            timer("b", 9),
            timer("c", 300),
            timer("d", 301),
        ]);
        let to = Receiver { slot, ..to(&key) };
        rows.sent = vec![(to, message("a", "")); 4];
        writer.commit(&key, AuxiliaryRows { slot, ..rows }).await;
    }
    let blocked = key("scanned", b"b");
    let others = [key("scanne", b""), key("scanned2", b"")];
    writer
        .send(&[(&blocked, "a", "1"), (&blocked, "a", "2")])
        .await;
    writer
        .send(&[(&others[0], "a", ""), (&others[1], "a", "")])
        .await;
    writer.fail(&blocked, "1", 301).await;

    let due = |slot, due, key: &[u8]| DueMessage {
        slot,
        due: NextAttempt::from_stored(due),
        key: key.into(),
    };
    let found = servers.iter().filter(|it| it.0 != ReceiverSlot::entity(5));
    let mut expected =
        Vec::from_iter(found.flat_map(|it| [0, 9, 300].map(|at| due(it.0, at, it.1))));
    expected.sort();
    let reader = writer.reader();
    let slots = [
        ReceiverSlot::NAMED,
        ReceiverSlot::entity(0),
        ReceiverSlot::entity(4),
        SLOT,
        ReceiverSlot::entity(1_023),
    ];
    assert_eq!(reader.scan("scanned", &slots, 300).await, expected);
    assert_eq!(
        reader.scan("scanned", &[SLOT], 301).await,
        [due(SLOT, 301, b"b")]
    );
    assert_eq!(reader.scan("scanned", &[], FAR).await, []);
    assert_eq!(reader.scan("no rows", &slots, FAR).await, []);

    let kinds = ["scanne", "no rows", "scanned", "scanned\0", "scanned2"];
    for due_by in [0, 300, 301, FAR] {
        writer.assert_due_as_scanned(&kinds, due_by).await;
    }
}

async fn a_list_is_ordered_by_key_and_id(writer: &Writer<'_>) {
    let [a, b, c] = [&b""[..], b"\0", b"\xff"].map(|it| key("listed", it));
    let other = key("listed2", b"");
    writer
        .send(&[(&c, "", "6"), (&a, "b", "4"), (&a, "a", "2")])
        .await;
    writer
        .send(&[(&b, "", "5"), (&a, "a", "3"), (&other, "", "")])
        .await;
    writer.commit(&a, set([timer("1", FAR)])).await;
    writer.fail(&a, "4", 5).await;
    let mut parked = Vec::new();
    for (key, data) in [(&a, "2"), (&a, "3"), (&c, "6"), (&other, "")] {
        parked.push((to(key), writer.park(key, data).await));
    }
    let all = writer.reader().list("listed", false).await;
    assert_eq!(
        String::from_iter(all.iter().map(|it| text(&it.1))),
        "123456"
    );
    assert_eq!(all[0], (to(&a), timer("1", FAR)));
    assert_eq!(writer.reader().list("listed", true).await, parked[..3]);
}

async fn only_a_parked_message_is_settled(writer: &Writer<'_>) {
    let other = key("settle", b"b");
    let key = key("settle", b"a");
    let reader = writer.reader();
    writer.send(&[(&key, "a", "1"), (&key, "a", "2")]).await;
    let settle = async |key: &Key, it: &Message, verdict| {
        let rows = [(key.clone(), it.id.clone())];
        reader.tables.settle(&rows, verdict).await.unwrap() == 1
    };
    let waiting = writer.fail(&key, "1", FAR).await;
    for verdict in [RowVerdict::Retry, RowVerdict::Discard] {
        assert!(!settle(&key, &waiting, verdict).await);
    }
    let first = writer.park(&key, "1").await;
    assert!(!settle(&other, &first, RowVerdict::Discard).await);
    assert_eq!(
        reader
            .messages(&key, NextAttempt::LATEST.time().as_millis())
            .await,
        []
    );
    assert!(settle(&key, &first, RowVerdict::Retry).await);
    assert!(!settle(&key, &first, RowVerdict::Discard).await);
    let retried = Message {
        due: NextAttempt::from_stored(1),
        failures: 1,
        ..first.clone()
    };
    assert_eq!(reader.messages(&key, 1).await, [retried]);

    writer.park(&key, "1").await;
    assert!(settle(&key, &first, RowVerdict::Discard).await);
    assert!(!settle(&key, &first, RowVerdict::Retry).await);
    assert_eq!(reader.ready(&key, FAR).await, ["2"]);
    let timer = parked(timer("timer", 5));
    writer.commit(&key, set([timer.clone()])).await;
    assert!(settle(&key, &timer, RowVerdict::Retry).await);
    assert_eq!(reader.ready(&key, 1).await, ["timer", "2"]);
}

async fn a_row_with_trials_counts_as_parked(writer: &Writer<'_>) {
    let key = key("trials", b"a");
    let reader = writer.reader();
    let marked = |name, failures| Message {
        failures,
        error: Some("parked, and retried about hourly: bäd".into()),
        ..timer(name, FAR)
    };
    let unmarked = Message {
        failures: 30,
        ..failed(timer("e", 5), FAR)
    };
    let with_trials = [marked("a", 20), marked("b", 21), marked("c", 22)];
    let others = [marked("d", 19), unmarked];
    let all = [&with_trials[..], &others].concat();
    writer.commit(&key, set(all.clone())).await;

    let listed = reader.list("trials", true).await.into_iter();
    assert_eq!(Vec::from_iter(listed.map(|(_, row)| row)), with_trials);
    let backlog = &reader.backlog("trials", 0).await[0];
    assert_eq!(
        (backlog.parked, backlog.waiting, backlog.retried),
        (3, 2, 2)
    );

    let rows = Vec::from_iter(all.iter().map(|row| (key.clone(), row.id.clone())));
    let settle = |range: Range<usize>, verdict| reader.tables.settle(&rows[range], verdict);
    assert_eq!(settle(0..1, RowVerdict::Park).await, Ok(1));
    assert_eq!(settle(1..2, RowVerdict::Retry).await, Ok(1));
    assert_eq!(settle(1..5, RowVerdict::Discard).await, Ok(1));
    let [(_, left)] = &reader.list("trials", true).await[..] else {
        panic!("only the first row is still parked");
    };
    assert!(left.due.is_parked() && !left.has_trials());
}

async fn the_backlog_counts_what_is_due_has_failed_or_is_parked(writer: &Writer<'_>) {
    let [mixed, only_parked, later] =
        ["backlog a", "backlog B", "backlog c"].map(|it| key(it, b""));
    writer
        .send(&["1", "2", "3"].map(|it| (&mixed, "a", it)))
        .await;
    writer.send(&[(&mixed, "b", "4"), (&mixed, "c", "5")]).await;
    writer.park(&mixed, "1").await;
    writer.fail(&mixed, "4", FAR).await;
    let timers = [timer("a", 50), timer("b", 51), parked(timer("c", 1))];
    writer.commit(&mixed, set(timers.clone())).await;
    writer.commit(&only_parked, set([timers[2].clone()])).await;
    writer.commit(&later, set([timer("a", 51)])).await;
    let backlog = |kind: &str, waiting, oldest, parked| Backlog {
        kind: kind.into(),
        waiting,
        running: 0,
        retried: u64::from(waiting > 0),
        oldest,
        parked,
    };
    for (now, waiting, oldest) in [(49, 4, 1_000), (50, 5, 50)] {
        let expected = [
            backlog("backlog B", 0, None, 1),
            backlog(
                "backlog a",
                waiting,
                Some(StoredTime::from_millis(oldest)),
                2,
            ),
        ];
        assert_eq!(writer.reader().backlog("backlog", now).await, expected);
    }
}

async fn lanes_share_a_page_and_a_read_can_begin_at_any_of_them(writer: &Writer<'_>) {
    let key = key("shares", b"a");
    let reader = writer.reader();
    writer.send(&[(&key, "a", "a"); 300]).await;
    writer.send(&[(&key, "b", "b"), (&key, "c", "c")]).await;
    let page = reader.ready(&key, 0).await.concat();
    assert_eq!(page, format!("abc{}", "a".repeat(85)));
    let reads = [MessageRead {
        after: message("a", "").id.lane,
        ..to(&key).into()
    }];
    let page = reader
        .tables
        .messages(writer.lease, &reads, StoredTime::ZERO)
        .await
        .unwrap()
        .concat();
    assert_eq!(String::from_iter(page.iter().map(text)), "bc");

    let names = Vec::from_iter((0..300).map(|lane| format!("d{lane:03}")));
    writer
        .send(&Vec::from_iter(
            names.iter().map(|name| (&key, &**name, &**name)),
        ))
        .await;
    writer.fail(&key, "b", FAR).await;
    let page = reader.ready(&key, 0).await;
    assert_eq!(page[..2], ["a", "c"]);
    assert_eq!(page[2..], names[..PAGE_ROWS - 2]);
}

async fn a_long_lane_is_parked_and_retried_as_it_was(writer: &Writer<'_>) {
    let key = key("long lane", b"a");
    let reader = writer.reader();
    writer.send(&[(&key, "a", "a"); 200]).await;
    writer.commit(&key, set([timer("timer", 70)])).await;
    let before = reader.list("long lane", false).await;
    let rows = Vec::from_iter(before.iter().map(|(_, row)| (key.clone(), row.id.clone())));
    let settle = async |rows, verdict| reader.tables.settle(rows, verdict).await.unwrap();
    let scan = async || reader.scan("long lane", &[SLOT], FAR).await.len();

    assert_eq!(settle(&rows[..2], RowVerdict::Park).await, 2);
    assert_eq!(settle(&rows[..150], RowVerdict::Park).await, 148);
    assert_eq!(reader.ready(&key, FAR).await, [""; 0]);
    assert_eq!(settle(&rows, RowVerdict::Retry).await, 150);
    assert_eq!(reader.list("long lane", false).await, before);

    assert_eq!(settle(&rows[..100], RowVerdict::Park).await, 100);
    writer.purge(0).await;
    assert_eq!(scan().await, 0);
    assert_eq!(settle(&rows, RowVerdict::Discard).await, 100);
    assert_eq!(
        (reader.ready(&key, FAR).await.len(), scan().await),
        (101, 1)
    );
    writer.send(&[(&key, "a", "a")]).await;
    assert_eq!(reader.backlog("long lane", FAR).await[0].waiting, 102);
    for (_, row) in reader.list("long lane", false).await {
        assert_eq!(scan().await, 1);
        writer.commit(&key, removal(&row)).await;
    }
    assert_eq!(
        (scan().await, reader.backlog("long lane", FAR).await),
        (0, vec![])
    );
}

async fn a_commit_is_refused_if_its_message_is_gone(writer: &Writer<'_>) {
    let key = key("expected", b"a");
    writer.send(&[(&key, "a", "1"), (&key, "a", "2")]).await;
    writer.commit(&key, set([timer("t", 5)])).await;
    let expecting = |rows: AuxiliaryRows| AuxiliaryRows {
        expected: rows.own.keys().cloned().collect(),
        ..rows
    };
    let first = writer.find(&key, "1").await;
    let second = writer.find(&key, "2").await;
    let mut both = expecting(removal(&first));
    both.append(&expecting(set([parked(second.clone())])));
    writer.commit(&key, both.clone()).await;
    for rows in [both, expecting(set([parked(first)]))] {
        let outcome = writer.try_commit(&key, rows).await;
        assert_eq!(outcome, Err(BackendError::BadData(DISCARDED.into())));
    }
    let mut rows = expecting(removal(&second));
    rows.append(&expecting(set([timer("t", 9)])));
    rows.delete_state();
    writer.delete(&key, rows).await;
    assert_eq!(writer.reader().list("expected", false).await, []);
}

async fn a_kept_timer_only_gets_new_data_if_it_is_due_no_later_or_parked(writer: &Writer<'_>) {
    let key = key("series", b"a");
    let renamed = |timer: Message| Message {
        data: "new".into(),
        ..timer
    };
    let kept = |timer: Message| {
        let mut rows = set([]);
        rows.set_kept(timer);
        rows
    };
    let new = renamed(timer("t", 50));
    let retried = failed(timer("t", 10), 50);
    let stuck = parked(timer("t", 90));
    // Each case begins with a timer that is due at 30.
    let cases = [
        (set([]), renamed(timer("t", 30))),
        (removal(&new), new.clone()),
        (set([timer("t", 40)]), renamed(timer("t", 40))),
        (set([failed(timer("t", 10), 51)]), new.clone()),
        (set([retried.clone()]), renamed(retried)),
        (set([stuck.clone()]), renamed(stuck)),
        (kept(timer("t", 20)), renamed(timer("t", 20))),
        (kept(timer("t", 40)), renamed(timer("t", 30))),
    ];
    for (first, expected) in cases {
        let mut merged = first.clone();
        merged.append(&kept(new.clone()));
        for commits in [vec![first, kept(new.clone())], vec![merged]] {
            writer.commit(&key, set([timer("t", 30)])).await;
            for rows in commits {
                writer.commit(&key, rows).await;
            }
            let listed = writer.reader().list("series", false).await;
            assert_eq!(listed, [(to(&key), expected.clone())]);
            let due = writer.reader().ready(&key, 50).await;
            assert_eq!(due.is_empty(), expected.due.is_parked());
        }
    }
    let mut replaced = kept(new.clone());
    replaced.append(&set([timer("t", 70)]));
    writer.commit(&key, replaced).await;
    assert_eq!(writer.find(&key, "t").await, timer("t", 70));
}
