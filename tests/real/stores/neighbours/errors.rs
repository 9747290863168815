//! Tests that no error of the database becomes an empty answer.

use std::sync::Arc;

use noex_durable::backend::auxiliary::{AuxiliaryRows, Receiver, ReceiverSlot};
use noex_durable::backend::auxiliary_tables::{LogPosition, LogRead};
use noex_durable::backend::{Backend, BackendError, NO_LEASE, StoredTime};
use noex_testkit::{PostgresServer, connect, postgres_program, run};
use rustix::process::Signal;
use test_stores::wait::eventually;

use crate::stores::conformance::row;
use crate::stores::postgres::refused;
use crate::stores::postgres_auxiliary::{TABLES, Writer, all_rows, all_views, key, view};

/// Returns the error of each read of the rows of `all_rows(kind)`: of the receipt, the log and the
/// view.
pub(super) async fn auxiliary_errors(store: &dyn Backend, kind: &str) -> [Option<BackendError>; 4] {
    let tables = store.auxiliary();
    [
        tables.receipts(&[(key(kind), [1; 16])]).await.err(),
        tables.entries(NO_LEASE, &log_of(kind)).await.err(),
        tables.view_digests(&[key(kind)]).await.err(),
        tables.views(&all_views(kind)).await.err(),
    ]
}

#[track_caller]
#[expect(clippy::needless_pass_by_value, reason = "the cases are shorter")]
pub(super) fn assert_is_outage(error: Option<BackendError>, cause: &str) {
    assert!(
        matches!(&error, Some(BackendError::Unavailable(text)) if text.contains(cause)),
        "{error:?}"
    );
}

fn log_of(kind: &str) -> [LogRead; 1] {
    [LogRead {
        key: key(kind),
        from: LogPosition::After(0),
        limit: 10,
    }]
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c79_the_stop_before_a_wraparound_is_an_outage() {
    let mut server = PostgresServer::new().await;
    // The delay of the server keeps its autovacuum from ending the stop.
    let url = server.url() + "?options=-cpost_auth_delay%3D0";
    let first = Writer::open(&url).await;
    first
        .write(row("funded", b"a", 1), all_rows("funded"))
        .await
        .unwrap();
    server.stop(Signal::INT);
    let oldest = (1_u32 << 31) + 1_000_000;
    let mut reset = server.command(postgres_program("pg_resetwal"));
    run(reset.args(["-u", &oldest.to_string(), "."]));
    server.start(&["--post_auth_delay=600"]).await;
    let store = noex_store::open(&url).await.unwrap();
    // With a synchronous standby, a read needs a transaction id too.
    let admin = connect(&url).await;
    for sql in [
        "ALTER SYSTEM SET synchronous_standby_names = missing",
        "SELECT pg_reload_conf()",
    ] {
        admin.batch_execute(sql).await.unwrap();
    }
    eventually("the state is not read", async || {
        !matches!(store.read(&[key("funded")]).await.as_deref(), Ok([Some(_)]))
    })
    .await;

    let tables = store.auxiliary();
    let receiver = Receiver {
        key: key("funded"),
        slot: ReceiverSlot::entity(7),
    };
    let second = Writer {
        store: Arc::clone(&store),
        lease: first.lease,
    };
    for error in [
        store.read(&[key("funded")]).await.err(),
        tables.entries(NO_LEASE, &log_of("funded")).await.err(),
        tables
            .messages(NO_LEASE, &[receiver.into()], StoredTime::from_millis(1))
            .await
            .err(),
        tables.views(&all_views("funded")).await.err(),
        second
            .write(row("funded", b"a", 2), AuxiliaryRows::default())
            .await
            .err(),
        second.write(row("funded", b"a", 2), view("{}")).await.err(),
    ] {
        assert_is_outage(error, "wraparound");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c79_rows_that_cannot_be_read_are_not_missing() {
    let server = PostgresServer::new().await;
    noex_store::open(&server.url()).await.unwrap();
    let user = "CREATE USER ann PASSWORD 'sesame'; GRANT ALL ON ALL TABLES IN SCHEMA public TO ann";
    server.execute(user).await;
    let url = server.url().replace("admin", "ann:sesame");
    let ann = Writer::open(&url).await;

    // A key that is too large for the index has the same code as a wraparound.
    let long_key = Vec::from_iter((0..4_000).map(|_| rand::random::<u8>()));
    let cause = ann
        .refusal(row("kept", &long_key, 1), AuxiliaryRows::default())
        .await;
    assert!(cause.contains("index row"), "{cause}");

    ann.write(row("kept", b"a", 1), all_rows("kept"))
        .await
        .unwrap();
    server
        .execute(&format!("REVOKE ALL ON {TABLES} FROM ann"))
        .await;
    let first_write = ann.write(row("kept", b"a", 2), view("{}")).await;
    assert_is_outage(first_write.err(), "permission denied");
    for error in auxiliary_errors(&*ann.store, "kept").await {
        assert_is_outage(error, "GRANT");
    }

    // A restore drops the tables before it loads them.
    server.execute(&format!("DROP TABLE {TABLES}")).await;
    for error in auxiliary_errors(&*ann.store, "kept").await {
        assert_is_outage(error, "no tables");
    }

    let locked = "ALTER SCHEMA public RENAME TO \"My shop\"; REVOKE ALL ON SCHEMA \"My shop\" FROM public;
        CREATE SCHEMA public AUTHORIZATION ann; ALTER USER ann SET search_path = \"My shop\", public";
    server.execute(locked).await;
    refused(&url, "GRANT USAGE ON SCHEMA \"My shop\"").await;
}
