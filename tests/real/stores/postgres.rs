//! Tests the PostgreSQL backend with a single node: the schema and connections.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use noex::prelude::*;
use noex_durable::backend::Row;
use noex_testkit::{Cut, PostgresServer, Proxy, postgres_url};
use rustix::process::Signal;
use test_stores::wait::{TIMEOUT, eventually};
use tokio::time::Instant;

use crate::stores::conformance::{row, write_all};
use crate::stores::note::{NoteClient, start_note};

const CONNECTIONS: &str = "pg_stat_activity WHERE application_name = 'noex'";

/// Checks that opening `url` fails with an error that contains `reason`, but not the password.
/// Returns the error message.
pub(crate) async fn refused(url: &str, reason: &str) -> String {
    let error = noex_store::open(url).await.expect_err(url).to_string();
    assert!(
        error.contains(reason) && !error.contains("sesame"),
        "{url}: {error}"
    );
    error
}

/// These checks share one database server, because creating a server takes longer than all the
/// checks together.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_schema_and_the_statements_work_on_a_real_server() {
    let server = PostgresServer::new().await;
    the_schema_is_printed_for_a_user_that_may_not_create_it(&server).await;
    nodes_that_start_together_create_one_store(&server).await;
    commits_are_synchronous_whatever_the_default_is(&server).await;
    a_lease_is_renewed_but_not_removed_during_its_write(&server).await;
    deleted_states_are_purged_after_a_day(&server).await;
    a_node_does_not_continue_with_another_store(&server).await;
}

async fn the_schema_is_printed_for_a_user_that_may_not_create_it(server: &PostgresServer) {
    server
        .execute("CREATE USER ann PASSWORD 'sesame'; REVOKE CREATE ON SCHEMA public FROM public")
        .await;
    let url = server.url().replace("admin", "ann:sesame");
    refused(&url.replace('@', "2@"), "password authentication failed").await;
    let error = refused(&url, "permission denied").await;
    server.execute(error.split_once("\n\n").unwrap().1).await;
    let store = noex_store::open(&url).await.unwrap();
    assert!(!format!("{store:?}").contains("sesame"));
    let lease = write_all(&*store, [row("granted", b"a", 1)]).await;
    store.close(lease).await.unwrap();
    assert_eq!(server.count("noex_lease").await, 0);
    eventually("all is closed", async || {
        server.count(CONNECTIONS).await == 0
    })
    .await;
}

async fn nodes_that_start_together_create_one_store(server: &PostgresServer) {
    server.execute("CREATE SCHEMA shop").await;
    let url = server.url() + "?options=-csearch_path%3Dshop";
    let stores = join_all((0..6).map(|_| noex_store::open(&url))).await;
    let ids: BTreeSet<u64> = stores.into_iter().map(|it| it.unwrap().id()).collect();
    assert_eq!((ids.len(), server.count("shop.noex_store").await), (1, 1));
}

async fn commits_are_synchronous_whatever_the_default_is(server: &PostgresServer) {
    server
        .execute(
            "ALTER TABLE noex_state ADD mode text DEFAULT current_setting('synchronous_commit')",
        )
        .await;
    for (default, used) in [
        ("off", "on"),
        ("local", "on"),
        ("remote_apply", "remote_apply"),
    ] {
        let url = format!("{}?options=-csynchronous_commit%3D{default}", server.url());
        write_all(
            &*noex_store::open(&url).await.unwrap(),
            [row(default, b"a", 1)],
        )
        .await;
        let rows = format!("noex_state WHERE kind = '{default}' AND mode = '{used}'");
        assert_eq!(server.count(&rows).await, 1);
    }
}

async fn a_lease_is_renewed_but_not_removed_during_its_write(server: &PostgresServer) {
    let store = noex_store::open(&server.url()).await.unwrap();
    let lease = write_all(&*store, [row("slow", b"a", 1)]).await;
    let other = store.begin_lease().await.unwrap();
    let blocker = server.client().await;
    // A write does not wait for a lock, so a trigger keeps it running.
    let slow = "
        SELECT pg_advisory_lock(1);
        CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
            WHILE NOT pg_try_advisory_xact_lock(1) LOOP PERFORM pg_sleep(0.01); END LOOP;
            RETURN new;
        END$$;
        CREATE TRIGGER slow BEFORE UPDATE ON noex_state FOR EACH ROW EXECUTE FUNCTION slow()";
    blocker.batch_execute(slow).await.unwrap();
    let meanwhile = async {
        eventually("the write waits", async || {
            server
                .count("pg_stat_activity WHERE wait_event = 'PgSleep'")
                .await
                > 0
        })
        .await;
        let beats = store.renew(lease, &[]).await.unwrap();
        let expired = *beats.iter().find(|beat| beat.lease == lease).unwrap();
        assert!(
            store
                .renew(other, &[expired])
                .await
                .unwrap()
                .contains(&expired)
        );
        drop(blocker);
        expired
    };
    let (written, expired) = tokio::join!(
        store.write(lease, [row("slow", b"a", 2)].map(Into::into).into()),
        meanwhile
    );
    assert_eq!(written, Ok(vec![]));
    assert!(
        !store
            .renew(other, &[expired])
            .await
            .unwrap()
            .contains(&expired)
    );
}

async fn deleted_states_are_purged_after_a_day(server: &PostgresServer) {
    let store = noex_store::open(&server.url()).await.unwrap();
    let deleted = |key| Row {
        data: None,
        ..row("purge", key, 1)
    };
    write_all(&*store, [deleted(b"back"), deleted(b"old")]).await;
    server
        .execute("UPDATE noex_state SET deleted = deleted - interval '2 hours'")
        .await;
    write_all(&*store, [row("purge", b"back", 2), deleted(b"young")]).await;
    server
        .execute("UPDATE noex_state SET deleted = deleted - interval '23 hours'")
        .await;
    let _purging = noex_store::open(&server.url()).await.unwrap();
    eventually("it is purged", async || {
        server.count("noex_state WHERE key = 'old'").await == 0
    })
    .await;
    assert_eq!(server.count("noex_state WHERE kind = 'purge'").await, 2);
}

async fn a_node_does_not_continue_with_another_store(server: &PostgresServer) {
    let store = noex_store::open(&server.url()).await.unwrap();
    server.execute("UPDATE noex_store SET id = 7").await;
    let disconnect = format!("SELECT pg_terminate_backend(pid) FROM {CONNECTIONS}");
    server.execute(&disconnect).await;
    eventually("the store is refused", async || {
        store
            .kinds()
            .await
            .is_err_and(|it| it.to_string().contains("another store"))
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c65_a_row_that_the_database_rejects_ends_only_its_server() {
    let server = PostgresServer::new().await;
    let node = Node::start_local().await;
    node.open_store(&server.url()).await.unwrap();
    server
        .execute("ALTER TABLE noex_state ADD CHECK (position('bad' IN data) = 0)")
        .await;
    let notes = join_all(["a", "b", "c"].map(|name| start_note(&node, name))).await;
    // The runtime has one thread, so the three changes are in one batch.
    let replace = |texts: [&'static str; 3]| {
        join_all(
            notes
                .iter()
                .zip(texts)
                .map(async |(note, text)| note.replace(text.into()).await),
        )
    };
    assert!(replace(["old"; 3]).await.iter().all(Result::is_ok));
    let answers = replace(["new", "bad", "new"]).await;
    assert!(
        matches!(&answers[..], [Ok(_), Err(CallError::Exited(_)), Ok(_)]),
        "{answers:?}"
    );
    assert_eq!(
        server
            .count("noex_state WHERE position('new' IN data) > 0")
            .await,
        2
    );
    assert_eq!(
        start_note(&node, "b")
            .await
            .replace(String::new())
            .await
            .unwrap(),
        "old"
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_server_continues_after_dead_connections_and_after_the_promotion_of_a_standby() {
    let mut server = PostgresServer::new().await;
    let node = Node::start_local().await;
    let proxy = Proxy::start(server.port).await;
    let two_hosts = postgres_url(proxy.port).replace('@', "@127.0.0.1:1,");
    let store = node.open_store(&two_hosts).await.unwrap();
    let note = start_note(&node, "a").await;
    proxy.cut(Cut::OpenedBefore(Instant::now()));
    note.replace("first".into()).timeout(TIMEOUT).await.unwrap();

    server.stop(Signal::INT);
    server
        .command("touch")
        .arg("standby.signal")
        .status()
        .unwrap();
    server.start(&[]).await;
    refused(&server.url(), "does not allow writes").await;
    store.kinds().await.unwrap_err();
    server.execute("SELECT pg_promote()").await;
    assert_eq!(
        note.replace("second".into())
            .timeout(TIMEOUT)
            .await
            .unwrap(),
        "first"
    );
}
