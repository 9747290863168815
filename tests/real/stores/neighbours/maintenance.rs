//! Tests a store that is moved, vacuumed or backed up.

use noex_durable::backend::auxiliary::AuxiliaryRows;
use noex_testkit::PostgresServer;
use rustix::process::Signal;
use test_stores::wait::eventually;

use super::errors::assert_is_outage;
use super::outages::{events_with, start_node};
use crate::stores::conformance::row;
use crate::stores::postgres_auxiliary::{Writer, all_rows, key};

const IS_MIGRATED: &str = "noex_store s WHERE (to_jsonb(s) ->> 'revision')::int >= 3";

/// Returns a message with this text for the server `inbox`.
fn letter(text: &'static str) -> AuxiliaryRows {
    let mut sent = all_rows("inbox").sent;
    sent[0].1.data = text.into();
    AuxiliaryRows {
        sent,
        ..AuxiliaryRows::default()
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c79_messages_keep_their_order_after_a_move_by_logical_replication() {
    let (mut source, target) = tokio::join!(PostgresServer::new(), PostgresServer::new());
    source.stop(Signal::INT);
    source.start(&["--wal_level=logical"]).await;
    let sender = Writer::open(&source.url()).await;
    for (version, text) in (1..).zip(["a", "b", "c", "d"]) {
        sender
            .write(row("sender", b"a", version), letter(text))
            .await
            .unwrap();
    }
    source
        .execute("DELETE FROM noex_message WHERE data = 'a'")
        .await;
    source
        .execute("CREATE PUBLICATION move FOR ALL TABLES")
        .await;
    noex_store::open(&target.url()).await.unwrap();
    let prepare = "TRUNCATE noex_store; CREATE USER ann PASSWORD 'sesame';
        GRANT ALL ON ALL TABLES IN SCHEMA public TO ann";
    target.execute(prepare).await;
    target.configure("wal_retrieve_retry_interval", "50").await;
    let url = source.url();
    target
        .execute(&format!(
            "CREATE SUBSCRIPTION move CONNECTION '{url}' PUBLICATION move"
        ))
        .await;
    eventually("the rows are copied", async || {
        target
            .count("pg_subscription_rel WHERE srsubstate NOT IN ('s', 'r')")
            .await
            == 0
    })
    .await;
    target.execute("ALTER SUBSCRIPTION move DISABLE").await;

    let ann = Writer::open(&target.url().replace("admin", "ann:sesame")).await;
    let send = async || ann.write(row("sender", b"a", 5), letter("e")).await;
    let grant = "GRANT UPDATE ON SEQUENCE public.noex_number TO ann;";
    assert_is_outage(send().await.err(), grant);
    target.execute(grant).await;
    send().await.unwrap();
    let messages = ann.messages(key("inbox")).await;
    let texts = Vec::from_iter(messages.into_iter().map(|message| message.data));
    assert_eq!(texts, ["b", "c", "d", "e"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c79_a_migration_outlasts_an_autovacuum_and_a_backup() {
    let server = PostgresServer::new().await;
    noex_store::open(&server.url()).await.unwrap();
    let first_schema = "ALTER TABLE noex_store DROP version, DROP revision";
    server.execute(first_schema).await;
    let slow_vacuums = "
        ALTER TABLE noex_state SET (
            autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1,
            toast.autovacuum_vacuum_cost_delay = 100, toast.autovacuum_vacuum_cost_limit = 1);
        INSERT INTO noex_state
        SELECT 'dead', int4send(n), 1, 0, NULL, repeat('x', 1500 + n % 2 * 9000)::bytea, 0
        FROM generate_series(1, 4000) n;
        DELETE FROM noex_state";
    server.execute(slow_vacuums).await;
    server.configure("autovacuum_naptime", "1").await;
    let vacuums = "pg_stat_progress_vacuum, pg_class
        WHERE relname = 'noex_state' AND relid IN (oid, reltoastrelid)";
    eventually("both vacuums run", async || {
        server.count(vacuums).await == 2
    })
    .await;
    noex_store::open(&server.url()).await.unwrap();
    assert_eq!(server.count(IS_MIGRATED).await, 1);

    server
        .execute(&format!("TRUNCATE noex_state; {first_schema}"))
        .await;
    let backup = server.client().await;
    backup
        .batch_execute("BEGIN; LOCK noex_store IN ACCESS SHARE MODE")
        .await
        .unwrap();
    let _running = noex_store::open(&server.url()).await.unwrap();
    assert_eq!(server.count(IS_MIGRATED).await, 0);
    drop(backup);
    eventually("the node migrates", async || {
        server.count(IS_MIGRATED).await == 1
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_change_of_the_tables_names_the_transaction_that_prevents_it() {
    let server = PostgresServer::new().await;
    let url = server.url();
    let store = noex_store::open(&url).await.unwrap();
    let (receiver, _) = &letter("a").sent[0];
    let message = store.insert_of(receiver, b"a").unwrap();
    let client = server.client().await;
    let row = client.query_one("SELECT pg_backend_pid()", &[]).await;
    let pid: i32 = row.unwrap().get(0);
    let name = format!("pid {pid} (user admin, application shop)");
    let begin = "SET application_name = shop; BEGIN";

    client.batch_execute(begin).await.unwrap();
    client
        .execute(message.sql, &[&message.parameter])
        .await
        .unwrap();
    let error = noex_store::set_patches(&url, true).await.unwrap_err();
    assert!(error.to_string().contains(&name), "{error}");
    client.batch_execute("COMMIT").await.unwrap();

    server
        .execute("ALTER TABLE noex_store DROP version, DROP revision")
        .await;
    client
        .batch_execute("BEGIN; TABLE noex_store")
        .await
        .unwrap();
    assert_eq!(events_with(&start_node(&url).await, &name), 1);
}
