//! Tests with a primary, a real standby, and its promotion.

use std::fmt::Debug;
use std::time::Duration;

use noex::prelude::*;
use noex_durable::backend::{Answer, BackendError, Scan, StoredTime};
use noex_testkit::{Cut, PgBouncer, PostgresPair, Replication};
use rustix::process::Signal;
use test_stores::nodes::Nodes;
use test_stores::protocol::Plan;
use test_stores::wait::{TIMEOUT, eventually};
use tokio::time::Instant;

use crate::stores::checker::verdict;
use crate::stores::conformance::{read, row, write_all};
use crate::stores::note::{NoteClient, start_note};

#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn contract_c65_a_commit_that_the_standby_lacks_is_neither_confirmed_nor_read() {
    let mut pair = PostgresPair::start(Replication::Synchronous).await;
    pair.primary.configure("client_min_messages", "error").await;
    pair.primary.configure("synchronous_commit", "local").await;
    let pooler = PgBouncer::start(&pair.primary, 2).await;
    for (kind, url) in [("direct", pair.primary.url()), ("pooled", pooler.url())] {
        let store = noex_store::open(&url).await.unwrap();
        let lease = write_all(&*store, [row(kind, b"a", 1)]).await;
        let second = row(kind, b"a", 2);
        let keys = [row(kind, b"a", 2).key];
        let write = || store.write(lease, [second.clone()].map(Into::into).into());
        pair.proxy.cut(Cut::All);

        fails_if_cancelled(&pair, write()).await;
        let visible = format!("noex_state WHERE kind = '{kind}' AND version = 2");
        assert_eq!(pair.primary.count(&visible).await, 1);
        fails_if_cancelled(&pair, write()).await;
        fails_if_cancelled(&pair, store.read(&keys)).await;
        fails_if_cancelled(&pair, store.kinds()).await;
        for due_by in [None, Some(1)] {
            let scan = Scan {
                kind: kind.into(),
                due_by: due_by.map(StoredTime::from_millis),
                after: None,
                limit: 1,
            };
            fails_if_cancelled(&pair, store.scan(&scan)).await;
        }
        fails_if_cancelled(&pair, store.renew(lease, &[])).await;
        fails_if_cancelled(&pair, store.begin_lease()).await;

        pair.proxy.cut(Cut::Nothing);
        assert_eq!(write().await, Ok(vec![]));
        assert_eq!(read(&*store, &second).await, Some(second));
    }
    pair.primary.stop(Signal::QUIT);
    pair.promote().await;
    assert_eq!(pair.standby.count("noex_state WHERE version = 2").await, 2);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn reads_that_wait_for_the_standby_together_use_no_multixact_id() {
    let pair = PostgresPair::start(Replication::Synchronous).await;
    let primary = &pair.primary;
    let first = noex_store::open(&primary.url()).await.unwrap();
    let second = noex_store::open(&primary.url()).await.unwrap();
    pair.proxy.cut(Cut::All);
    let heal = async {
        eventually("both reads wait", async || {
            primary
                .count("pg_stat_activity WHERE wait_event = 'SyncRep'")
                .await
                == 2
        })
        .await;
        pair.proxy.cut(Cut::Nothing);
    };
    let kinds = tokio::join!(first.kinds(), second.kinds(), heal);
    assert_eq!(kinds, (Ok(vec![]), Ok(vec![]), ()));
    assert_eq!(primary.psql("SELECT mxid_age('1')").trim(), "0");

    // A user that may not write to the log directly still waits.
    let user = "CREATE USER ann PASSWORD 'sesame'; GRANT ALL ON ALL TABLES IN SCHEMA public TO ann;
        UPDATE pg_proc SET proacl = '{admin=X/admin}' WHERE proname = 'pg_logical_emit_message'";
    primary.execute(user).await;
    let url = primary.url().replace("admin", "ann:sesame");
    let ann = noex_store::open(&url).await.unwrap();
    assert_eq!(ann.kinds().await, Ok(vec![]));
    pair.proxy.cut(Cut::All);
    fails_if_cancelled(&pair, ann.kinds()).await;
}

/// Checks that `request` waits for the standby, and fails when this wait is cancelled.
async fn fails_if_cancelled<T: Debug>(pair: &PostgresPair, request: Answer<'_, T>) {
    let fails = async {
        let outcome = request.await;
        let is_unknown = matches!(outcome, Err(BackendError::Unavailable(_)));
        assert!(is_unknown, "{outcome:?}");
    };
    tokio::join!(fails, pair.cancel_waits());
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn retries_without_the_standby_do_not_use_up_the_connections_of_the_server() {
    let pair = PostgresPair::start(Replication::Synchronous).await;
    let store = noex_store::open(&pair.url()).await.unwrap();
    let lease = store.begin_lease().await.unwrap();
    pair.proxy.cut(Cut::All);
    let is_refused = async || {
        let (renewed, kinds) = tokio::join!(store.renew(lease, &[]), store.kinds());
        let errors = [renewed.unwrap_err(), kinds.unwrap_err()];
        errors
            .iter()
            .all(|it| it.to_string().contains("synchronous standby"))
    };
    eventually("the cause is named", &is_refused).await;
    let waiting = "pg_stat_activity WHERE wait_event = 'SyncRep'";
    let before = pair.primary.count(waiting).await;
    for _ in 0..3 {
        is_refused().await;
    }
    assert_eq!(pair.primary.count(waiting).await, before);

    pair.proxy.cut(Cut::Nothing);
    eventually("the lease is renewed", async || {
        store.renew(lease, &[]).await.is_ok()
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c65_a_former_primary_that_still_runs_answers_nothing() {
    let pair = PostgresPair::start(Replication::Synchronous).await;
    let only_old = noex_store::open(&pair.primary.url()).await.unwrap();
    let both = noex_store::open(&pair.url()).await.unwrap();
    let own = both.begin_lease().await.unwrap();
    pair.promote().await;

    // A node that starts now passes over the former primary, although that is its first host.
    let late = noex_store::open(&pair.url()).await.unwrap();
    let account = row("account", b"a", 1);
    let lease = write_all(&*late, [account.clone()]).await;

    let keys = [account.key.clone()];
    let (stored, renewed) = tokio::join!(only_old.read(&keys), only_old.renew(lease, &[]));
    assert!(stored.is_err(), "{stored:?}");
    let is_unknown = matches!(renewed, Err(BackendError::Unavailable(_)));
    assert!(is_unknown, "{renewed:?}");
    eventually("the read is answered", async || {
        let (stored, _renewed) = tokio::join!(both.read(&keys), both.renew(own, &[]));
        let stored = stored.map(|mut it| it.remove(0).map(|it| it.row));
        stored
            .inspect(|it| assert_eq!(it.as_ref(), Some(&account)))
            .is_ok()
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c65_a_frozen_primary_does_not_delay_the_search_for_the_next_one() {
    let mut pair = PostgresPair::start(Replication::Synchronous).await;
    // With this time-out, the test fails if any connection waits for a login at the frozen host.
    let url = pair.url() + "?connect_timeout=600";
    let node = Node::start_local().await;
    let store = node.open_store(&url).await.unwrap();
    let note = start_note(&node, "a").await;
    note.replace("first".into()).timeout(TIMEOUT).await.unwrap();

    pair.primary.freeze().await;
    let began = Instant::now();
    let second = async { note.replace("second".into()).timeout(TIMEOUT).await };
    let (previous, ()) = tokio::join!(second, pair.promote());
    assert_eq!(previous.unwrap(), "first");
    eventually("reads work", async || store.kinds().await.is_ok()).await;
    println!("no answers for {:.1?}", began.elapsed());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn contract_c65_a_fail_over_to_a_synchronous_standby_loses_no_answered_change() {
    fail_over(Replication::Synchronous).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn the_checker_finds_what_an_asynchronous_standby_loses() {
    let violation = fail_over(Replication::Asynchronous).await.unwrap_err();
    let is_loss = violation.contains("is lost") || violation.contains("was replaced");
    assert!(is_loss, "{violation}");
}

/// Cuts the standby off under load. Then one node is killed, the primary freezes, and the standby
/// is promoted. Returns the verdict of the checker.
async fn fail_over(replication: Replication) -> Result<(), String> {
    let mut pair = PostgresPair::start(replication).await;
    pair.primary.configure("client_min_messages", "error").await;
    let plan = Plan {
        min_hosts: 2,
        pause: Duration::from_millis(400),
        ..Plan::default()
    };
    let mut nodes = Nodes::new(pair.url(), plan);
    nodes.fill().await;
    eventually("the standby has both nodes", async || {
        let tables = pair
            .standby
            .count("pg_tables WHERE tablename = 'noex_lease'");
        tables.await == 1 && pair.standby.count("noex_lease").await == 2
    })
    .await;

    pair.proxy.cut(Cut::All);
    match replication {
        Replication::Asynchronous => nodes.served(None).await,
        Replication::Synchronous => {
            for _ in 0..20 {
                pair.cancel_waits().await;
            }
        }
    }
    let victim = nodes.busiest();
    nodes.kill(victim);
    pair.primary.freeze().await;
    pair.promote().await;
    nodes.fill().await;
    verdict(&mut nodes, &[]).await
}
