//! Tests with tables that an administrator has altered.

use noex_durable::backend::StoredTime;
use noex_testkit::{PgBouncer, PostgresServer};

use super::errors::assert_is_outage;
use super::outages::{events_with, start_node};
use crate::stores::conformance::row;
use crate::stores::postgres::refused;
use crate::stores::postgres_auxiliary::{TABLES, Writer, all_rows};

const WARNING: &str = "tables of the store were altered";

#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn a_table_that_is_partitioned_while_nodes_run_loses_no_row() {
    let server = PostgresServer::new().await;
    let pooler = PgBouncer::start(&server, 2).await;
    let direct = Writer::open(&server.url()).await;
    let pooled = Writer::open(&pooler.url()).await;
    // The statement is prepared before the table changes.
    direct
        .store
        .auxiliary()
        .purge(StoredTime::from_millis(1))
        .await
        .unwrap();
    direct
        .write(row("trimmed", b"a", 1), all_rows("trimmed"))
        .await
        .unwrap();
    let partition = "
        ALTER TABLE noex_log RENAME TO plain;
        CREATE TABLE noex_log (LIKE plain INCLUDING ALL) PARTITION BY LIST (kind);
        CREATE TABLE one PARTITION OF noex_log FOR VALUES IN ('trimmed');
        CREATE TABLE others PARTITION OF noex_log DEFAULT;
        INSERT INTO plain VALUES ('kept', 'a', 1, '');
        INSERT INTO noex_log TABLE plain";
    server.execute(partition).await;

    for writer in [&direct, &pooled] {
        let outcome = writer
            .store
            .auxiliary()
            .purge(StoredTime::from_millis(1))
            .await;
        assert_eq!(server.count("noex_log WHERE kind = 'kept'").await, 1);
        assert_is_outage(outcome.err(), "noex_log has partitions");
    }
    refused(&server.url(), "noex_log has partitions").await;

    server
        .execute("DROP TABLE noex_log; ALTER TABLE plain RENAME TO noex_log")
        .await;
    direct
        .store
        .auxiliary()
        .purge(StoredTime::from_millis(1))
        .await
        .unwrap();
    assert_eq!(server.count("noex_log").await, 2);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_start_refuses_the_alterations_that_would_damage_data() {
    let server = PostgresServer::new().await;
    let url = server.url();
    noex_store::open(&url).await.unwrap();
    for table in TABLES.split(", ").chain(["noex_state"]) {
        server
            .execute(&format!("CREATE TABLE child () INHERITS ({table})"))
            .await;
        refused(&url, &format!("{table} has partitions or child tables")).await;
        server.execute("DROP TABLE child").await;
    }

    let alterations = "
        ALTER SEQUENCE noex_number CACHE 20 INCREMENT -1 MAXVALUE 1000 CYCLE;
        ALTER TABLE noex_state ALTER data TYPE text;
        CREATE COLLATION any_case
            (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
        ALTER TABLE noex_trim ALTER kind TYPE text COLLATE any_case";
    server.execute(alterations).await;
    for cause in [
        "noex_number needs CACHE 1",
        "noex_number needs INCREMENT 1",
        "noex_number needs NO CYCLE",
        "noex_state.data needs the type bytea",
        "noex_trim.kind needs the collation C",
    ] {
        refused(&url, cause).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_start_warns_of_the_other_alterations_that_matter() {
    let server = PostgresServer::new().await;
    let url = server.url();
    noex_store::open(&url).await.unwrap();
    noex_store::set_patches(&url, true).await.unwrap();
    let harmless = "
        CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
        CREATE TRIGGER audit AFTER INSERT ON noex_view FOR EACH ROW EXECUTE FUNCTION pass();
        CREATE UNIQUE INDEX ON noex_view ((view->>'email'));
        ALTER INDEX noex_trim_purge RENAME TO renamed;
        ALTER TABLE noex_log ADD remark text";
    server.execute(harmless).await;
    assert_eq!(events_with(&start_node(&url).await, WARNING), 0);

    let alterations = "
        ALTER TABLE noex_log DROP CONSTRAINT noex_log_pkey;
        DROP INDEX noex_message_due;
        CREATE UNIQUE INDEX ON noex_trim (first);
        ALTER TABLE noex_log ADD author text NOT NULL;
        CREATE TRIGGER edit BEFORE INSERT ON noex_view FOR EACH ROW EXECUTE FUNCTION pass();
        CREATE RULE keep AS ON DELETE TO noex_receipt DO INSTEAD NOTHING;
        CREATE TABLE own (kind text, key bytea, FOREIGN KEY (kind, key) REFERENCES noex_view);
        ALTER TABLE noex_message ALTER number SET GENERATED ALWAYS";
    server.execute(alterations).await;
    let node = start_node(&url).await;
    for cause in [
        "noex_log needs a unique index on (kind, key, number)",
        "noex_message needs an index on (slot, kind, due, key, number)",
        "noex_trim has a unique index on (first)",
        "noex_log.author needs a default",
        "noex_view has the trigger edit",
        "noex_receipt has the rule keep",
        "noex_view is in the foreign key own_kind_key_fkey",
        "noex_message.number needs GENERATED BY DEFAULT",
    ] {
        assert_eq!(events_with(&node, cause), 1, "{cause}");
    }
}
