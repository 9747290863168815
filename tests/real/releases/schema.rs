//! Tests the version of the schema, and migrations.

use std::fs;

use futures_util::future::join_all;
use noex::store::StoreError;
use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition};
use tempfile::TempDir;
use test_stores::wait::eventually;

use super::program::{Program, Release};
use crate::stores::conformance::{row, write_all};

const IS_MIGRATED: &str = "noex_store s WHERE to_jsonb(s) @> '{\"version\": 1, \"revision\": 4}'";

async fn assert_is_refused_as_newer(url: &str) {
    let error = noex_store::open(url).await.unwrap_err();
    let says_so = error.to_string().contains("4.9 of a newer release");
    assert!(
        says_so && matches!(error, StoreError::Invalid(_)),
        "{error}"
    );
}

#[tokio::test]
async fn contract_c80_a_file_is_migrated_and_a_newer_version_is_refused_unchanged() {
    let folder = TempDir::new().unwrap();
    let url = Release::first().unpack("closed.redb", &folder);
    let path = url.strip_prefix("file:").unwrap();
    let schema = TableDefinition::<(), (u32, u32)>::new("noex_schema");
    let stored = || {
        let database = Database::open(path).unwrap();
        let table = database.begin_read().unwrap().open_table(schema).unwrap();
        table.get(()).unwrap().unwrap().value()
    };
    let store = |numbers| {
        let database = Database::open(path).unwrap();
        let transaction = database.begin_write().unwrap();
        let mut table = transaction.open_table(schema).unwrap();
        table.insert((), numbers).unwrap();
        drop(table);
        transaction.commit().unwrap();
    };

    Program::current().run("start", &url).unwrap();
    assert_eq!(stored(), (1, 4));

    store((1, 9));
    Program::current().run("read", &url).unwrap();
    assert_eq!(stored(), (1, 9));

    store((4, 9));
    let before = fs::read(path).unwrap();
    assert_is_refused_as_newer(&url).await;
    assert!(fs::read(path).unwrap() == before);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c80_a_database_is_migrated_and_a_newer_version_is_refused() {
    let server = Release::first().restore().await;
    let url = server.url();
    let stores = join_all((0..6).map(|_| noex_store::open(&url))).await;
    let stores: Vec<_> = stores.into_iter().map(Result::unwrap).collect();
    assert_eq!(server.count(IS_MIGRATED).await, 1);
    assert_eq!(stores[5].auxiliary().check().await, Ok(()));

    // The revision in between is migrated too.
    let undo = "ALTER TABLE noex_state RESET (autovacuum_vacuum_scale_factor, \
                toast.autovacuum_vacuum_scale_factor); UPDATE noex_store SET revision = 1";
    server.execute(undo).await;
    noex_store::open(&url).await.unwrap();
    assert_eq!(server.count(IS_MIGRATED).await, 1);
    let tuned = "pg_class WHERE 'autovacuum_vacuum_scale_factor=0.02' = ANY (reloptions) AND \
                 'noex_state'::regclass IN (oid, (SELECT oid FROM pg_class owner \
                 WHERE owner.reltoastrelid = pg_class.oid))";
    assert_eq!(server.count(tuned).await, 2);

    server.execute("UPDATE noex_store SET revision = 9").await;
    Program::current().run("read", &url).unwrap();
    assert_eq!(server.count("noex_store WHERE revision = 9").await, 1);

    server.execute("UPDATE noex_store SET version = 4").await;
    assert_is_refused_as_newer(&url).await;
    let noex = "pg_stat_activity WHERE application_name = 'noex'";
    let disconnect = format!("SELECT pg_terminate_backend(pid) FROM {noex}");
    server.execute(&disconnect).await;
    eventually("a running node does not reconnect", async || {
        let outcome = stores[0].kinds().await;
        outcome.is_err_and(|error| error.to_string().contains("newer release"))
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c80_a_migration_is_printed_for_a_user_that_may_not_run_it() {
    let server = Release::first().restore().await;
    server
        .execute(
            "ALTER SCHEMA public RENAME TO \"My shop\";
             CREATE USER ann PASSWORD 'sesame';
             ALTER USER ann SET search_path = \"My shop\";
             GRANT USAGE ON SCHEMA \"My shop\" TO ann;
             GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA \"My shop\" TO ann",
        )
        .await;
    let url = server.url().replace("admin", "ann:sesame");
    let log = Program::current().run("read", &url).unwrap();
    let warning = log.lines().find(|line| line.contains("store not migrated"));
    let (_, sql) = warning.expect(&log).split_once(" sql=").unwrap();

    server.execute(sql).await;
    assert_eq!(server.count(&format!("\"My shop\".{IS_MIGRATED}")).await, 1);
    let log = Program::current().run("read-again", &url).unwrap();
    assert!(!log.contains("migrat"), "{log}");
    let store = noex_store::open(&url).await.unwrap();
    assert_eq!(store.auxiliary().check().await, Ok(()));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_node_starts_during_a_backup_and_the_next_one_migrates() {
    let server = Release::first().restore().await;
    let backup = server.client().await;
    let lock = "BEGIN; LOCK noex_store, noex_lease, noex_state IN ACCESS SHARE MODE";
    backup.batch_execute(lock).await.unwrap();
    let store = noex_store::open(&server.url()).await.unwrap();
    write_all(&*store, [row("during", b"a", 1)]).await;
    assert_eq!(server.count(IS_MIGRATED).await, 0);

    backup.batch_execute("COMMIT").await.unwrap();
    noex_store::open(&server.url()).await.unwrap();
    assert_eq!(server.count(IS_MIGRATED).await, 1);
    write_all(&*store, [row("during", b"a", 2)]).await;
}
