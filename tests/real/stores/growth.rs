//! Tests that no statement grows with the tables, and that requests of several statements stay exact.

use std::fs::File;
use std::io::Read;
use std::process::Command;

use noex_core::id::EncodedKey;
use noex_durable::backend::auxiliary::{NextAttempt, ReceiverSlot};
use noex_durable::backend::auxiliary_tables::{MessageList, MessageScan};
use noex_durable::backend::{Scan, StoredTime};
use noex_testkit::{PgBouncer, PostgresServer, example};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use tempfile::TempDir;
use test_stores::growth::{Cost, PageCounter, Requests};

use crate::cli::program::{command, copy, file_url, noex};
use crate::stores::postgres_auxiliary::{Writer, key};

/// These stop at 32,768 and at 100,000 rows, which is more than the tests have.
const HIGH_LIMITS: [&str; 2] = ["search for a sender", "send the first message"];

const PARKED: i64 = i64::MAX;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Plans {
    FromEmptyTables,
    FromStatistics,
    BehindPooler,
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c95_no_statement_grows_with_the_tables() {
    assert_flat(Plans::FromEmptyTables).await;
}

#[tokio::test]
#[ignore = "takes long, and needs PostgreSQL"]
async fn contract_c95_no_statement_grows_with_current_statistics() {
    assert_flat(Plans::FromStatistics).await;
}

#[tokio::test]
#[ignore = "takes long, and needs PostgreSQL and PgBouncer"]
async fn contract_c95_no_statement_grows_behind_a_pooler() {
    assert_flat(Plans::BehindPooler).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c95_pages_are_full_and_ordered_across_skipped_rows() {
    let server = PostgresServer::new().await;
    let Writer { store, .. } = Writer::open(&server.url()).await;
    // Some of the wanted rows are at the end of a statement, or just after it.
    let wanted = [1, 2_000, 2_001, 4_001, 8_000, 8_500];
    let is_wanted = format!("n = ANY (ARRAY{wanted:?})");
    let numbers = "FROM generate_series(1, 10500) n";
    server.psql(&format!(
        "INSERT INTO noex_state
        SELECT 'few', int4send(n), 1, 0, NULL, CASE WHEN {is_wanted} THEN ''::bytea END, 0 {numbers}"
    ));
    insert_messages(
        &server,
        &format!(
        "SELECT 'few', int4send(n), 'a', 1, CASE WHEN {is_wanted} THEN {PARKED} ELSE 9 END, 0, 1, 7
        {numbers} UNION ALL
        SELECT 'few', int4send(n), CASE WHEN {is_wanted} THEN 'b' ELSE 'a' END, 2, 0, 0, 0, 7
        {numbers}"
    ),
    );

    let mut states = Scan {
        kind: "few".into(),
        due_by: None,
        after: None,
        limit: 4,
    };
    let mut receivers = MessageScan {
        kind: "few".into(),
        slots: ReceiverSlot::all().collect(),
        due_by: StoredTime::from_millis(1),
        after: None,
        limit: 4,
    };
    for expected in [&wanted[..4], &wanted[4..], &[]] {
        let mut page = store.scan(&states).await.unwrap();
        assert_eq!(numbers_of(page.iter().map(|state| &state.key)), expected);
        states.after = page.pop();

        let mut page = store.auxiliary().scan_messages(&receivers).await.unwrap();
        assert_eq!(numbers_of(page.iter().map(|found| &found.key)), expected);
        receivers.after = page.pop();
    }

    let list = MessageList {
        kind: "few".into(),
        is_parked_only: true,
        after: None,
    };
    let parked = store.auxiliary().list_messages(&list).await.unwrap();
    assert_eq!(numbers_of(parked.iter().map(|(to, _)| &to.key.key)), wanted);

    let first = (NextAttempt::EARLIEST, EncodedKey::default());
    let timers = store.auxiliary().next_due("few", &first, 3).await.unwrap();
    assert_eq!(numbers_of(timers.iter().map(|timer| &timer.key)), [2, 3, 4]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c95_blocked_lanes_do_not_change_a_page() {
    let server = PostgresServer::new().await;
    let writer = Writer::open(&server.url()).await;
    // Every so many lanes, one is free. The kind `free` has only these.
    for (distance, length) in [(1_024, 300), (700, 2), (100, 20), (7, 2), (9_999, 1)] {
        server.psql("TRUNCATE noex_message");
        insert_messages(
            &server,
            &format!(
                r"WITH lanes AS (SELECT n, 'l'::bytea || int4send(n) lane FROM generate_series(1, 3500) n),
                kinds (kind) AS (VALUES ('free'), ('mixed'))
            SELECT kind, 'a', lane, 2 + i, 0, 0, 0, 7
            FROM kinds, lanes, generate_series(1, {length}) i WHERE n % {distance} = 0 UNION ALL
            SELECT kind, 'a', '\x00', 0, 1, 0, 0, 7 FROM kinds UNION ALL
            SELECT 'mixed', 'a', lane, 1, 9, 0, 1, 7 FROM lanes WHERE n % {distance} > 0 UNION ALL
            SELECT 'mixed', 'a', lane, 2, 0, 0, 0, 7 FROM lanes WHERE n % {distance} > 0"
            ),
        );
        let page = writer.messages(key("mixed")).await;
        assert_eq!(page.len(), 1 + (3_500 / distance * length).min(256));
        assert_eq!(page, writer.messages(key("free")).await, "{distance}");

        let scan = MessageScan {
            kind: "mixed".into(),
            slots: vec![ReceiverSlot::entity(7)],
            due_by: StoredTime::ZERO,
            after: None,
            limit: 10,
        };
        let found = writer.store.auxiliary().scan_messages(&scan).await.unwrap();
        assert_eq!(found.len(), usize::from(page.len() > 1), "{distance}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c95_a_large_backlog_is_counted_exactly() {
    let server = PostgresServer::new().await;
    let writer = Writer::open(&server.url()).await;
    // Each receiver has groups of timers for the same time. Some groups fit into a statement.
    insert_messages(&server, &format!(
        "SELECT kind, key, int4send(due::int) || int4send(n), 0,
            CASE n WHEN 40 THEN {PARKED} ELSE due END, 9000 - n + due, (n % 5 = 0)::int, slot
        FROM (VALUES ('one', 'a', -1), ('one', 'b', -1), ('two', 'a', 9)) receivers (kind, key, slot),
            unnest('{{700, 2000, 2001, 3, 2500, 50}}'::int[]) WITH ORDINALITY sizes (size, due),
            generate_series(1, size) n"
    ));
    for now in 0..=6 {
        let expected = server.psql(&format!(
            "SELECT kind, count(*) FILTER (WHERE due < {PARKED}), count(*) FILTER (WHERE due = {PARKED}),
                count(*) FILTER (WHERE due < {PARKED} AND failures > 0), min(since)
            FROM noex_message WHERE due <= {now} OR failures > 0 GROUP BY kind ORDER BY kind"
        ));
        let backlogs = writer
            .store
            .auxiliary()
            .backlog(StoredTime::from_millis(now));
        let counted = backlogs.await.unwrap().into_iter().map(|found| {
            let oldest = found.oldest.unwrap().as_millis();
            format!(
                "{}|{}|{}|{}|{oldest}",
                found.kind, found.waiting, found.parked, found.retried
            )
        });
        assert_eq!(
            Vec::from_iter(counted),
            Vec::from_iter(expected.lines()),
            "{now}"
        );
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c95_a_copy_jumps_over_trimmed_entries() {
    let counter = PageCounter::start().await;
    let url = counter.server.url();
    noex_store::open(&url).await.unwrap();
    counter.server.psql(
        "INSERT INTO noex_state SELECT 'log', int4send(k), 1, 0, NULL, '', 0 FROM generate_series(1, 3) k;
        INSERT INTO noex_log SELECT kind, key, n, '' FROM noex_state, generate_series(1, 5000) n;
        INSERT INTO noex_trim SELECT 'log', int4send(k::int), first, 0
        FROM unnest('{5000, 5001, 4701}'::int[]) WITH ORDINALITY trims (first, k)",
    );
    let folder = TempDir::new().unwrap();
    let output = copy(&url, &file_url(&folder, "copy")).await.unwrap();
    assert!(
        output.contains("copied 304 rows"),
        "three trims and 301 entries: {output}"
    );
    let highest = counter.take("copy").remove(0);
    assert!(highest.pages < 1_500, "{highest:?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c95_tools_show_progress_only_on_a_terminal() {
    let server = PostgresServer::new().await;
    let url = server.url();
    noex_store::open(&url).await.unwrap();
    server.psql(
        "INSERT INTO noex_state SELECT 'gone', int4send(n), 2, 0, NULL, NULL, 0, now()
        FROM generate_series(1, 25000) n",
    );

    let mut check = Command::new(example("test_store_node"));
    check.env("NOEX_CHECK_STORE", "1").env("NOEX_STORE", &url);
    for tool in [
        command(&["store", "usage", &url]),
        command(&["store", "list", &url]),
        check,
    ] {
        let shown = stderr_on_terminal(tool);
        assert!(shown.contains(" rows so far"), "{shown}");
    }
    assert_eq!(noex(&["store", "usage", &url]).await, Ok(String::new()));
}

/// Compares two stores, one of them five times as large. A deeper index and a shorter last
/// statement can double the pages.
async fn assert_flat(plans: Plans) {
    let small = Box::pin(costs(plans, 3_900)).await;
    let large = Box::pin(costs(plans, 19_500)).await;
    let mut grown = Vec::new();
    for cost in large
        .iter()
        .filter(|cost| !HIGH_LIMITS.contains(&cost.request))
    {
        // A statement of a background task can fall into any request.
        let before = cost.find_in(&small).map_or(10, |before| before.pages);
        if cost.pages > 5 * before / 2 + 20 {
            grown.push(format!(
                "{}: {before} to {}: {:.150}",
                cost.request, cost.pages, cost.statement
            ));
        }
    }
    assert!(grown.is_empty(), "{grown:#?}");

    // A start does not even continue with further statements.
    let start = large.iter().filter(|cost| cost.request == "start a node");
    let pages: u64 = start.map(|cost| cost.pages * cost.runs).sum();
    assert!(pages < 5_000, "a start has read {pages} pages");
}

async fn costs(plans: Plans, rows: u64) -> Vec<Cost> {
    let counter = PageCounter::start().await;
    let pooler;
    let url = if plans == Plans::BehindPooler {
        pooler = PgBouncer::start(&counter.server, 4).await;
        pooler.url()
    } else {
        counter.server.url()
    };
    let requests = Requests::prepare(&counter, &url, rows).await;
    if plans == Plans::FromStatistics {
        counter.server.psql("VACUUM ANALYZE");
    }
    requests.run().await
}

/// The `query` has the columns of the table up to `slot`.
fn insert_messages(server: &PostgresServer, query: &str) {
    server.psql(&format!(
        "INSERT INTO noex_message
        SELECT kind, key::bytea, lane::bytea, number, due, since, failures, slot, NULL, ''
        FROM ({query}) new (kind, key, lane, number, due, since, failures, slot)"
    ));
}

fn numbers_of<'a>(keys: impl Iterator<Item = &'a EncodedKey>) -> Vec<u32> {
    keys.map(|key| u32::from_be_bytes(key.0[..].try_into().unwrap()))
        .collect()
}

/// Runs a tool that succeeds and prints little.
fn stderr_on_terminal(mut tool: Command) -> String {
    let mut screen = File::from(openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap());
    grantpt(&screen).unwrap();
    unlockpt(&screen).unwrap();
    let path = ptsname(&screen, []).unwrap().into_string().unwrap();
    noex_testkit::run(tool.stderr(File::options().write(true).open(path).unwrap()));
    drop(tool);

    let mut shown = Vec::new();
    let _a_closed_terminal_ends_with_an_error = screen.read_to_end(&mut shown);
    String::from_utf8(shown).unwrap()
}
