//! Tests the PostgreSQL backend with a single node: the schema, connections, and TLS.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use noex::prelude::*;
use noex_gen_server::store::backend::{Beat, Row};
use rustix::process::Signal;
use tokio::time::Instant;

use crate::conformance::{row, write_all};
use crate::note::{NoteClient, start_note};
use crate::postgres_server::{PostgresServer, url_of};
use crate::proxy::{Cut, Proxy};
use crate::support::{TIMEOUT, eventually, run};

const CONNECTIONS: &str = "pg_stat_activity WHERE application_name = 'noex'";

/// Checks that opening `url` fails with an error that contains `reason`, but not the password.
/// Returns the error message.
async fn refused(url: &str, reason: &str) -> String {
    let error = noex_store::open(url).await.expect_err(url).to_string();
    assert!(
        error.contains(reason) && !error.contains("sesame"),
        "{url}: {error}"
    );
    error
}

#[tokio::test]
async fn an_invalid_url_is_refused_without_showing_its_password() {
    for (url, reason) in [
        ("file:", "file:data.redb"),
        ("mysql://ann:sesame@localhost", "file:data.redb"),
        ("postgres://ann:open@sesame@localhost", "%40"),
        ("postgres://ann:open?sesame=@localhost", "%3F"),
        ("postgres://ann:sesame", "port"),
        ("postgres://ann:sesame@localhost?sslmode=on", "verify-full"),
        (
            "postgres://ann:sesame@localhost?sslmode=verify-ca",
            "sslrootcert",
        ),
        (
            "postgres://ann:sesame@localhost?sslrootcert=%2Fmissing",
            "/missing",
        ),
        ("postgres://ann:sesame@127.0.0.1:1/shop", "127.0.0.1:1/shop"),
    ] {
        refused(url, reason).await;
    }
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
    let (other, expired) = (store.begin_lease().await.unwrap(), Beat { lease, beat: 1 });
    let blocker = server.client().await;
    blocker
        .batch_execute("BEGIN; SELECT FROM noex_state FOR UPDATE")
        .await
        .unwrap();
    let meanwhile = async {
        eventually("the write waits", async || {
            server.count("pg_locks WHERE NOT granted").await > 0
        })
        .await;
        store.renew(lease, &[]).await.unwrap();
        assert!(
            store
                .renew(other, &[expired])
                .await
                .unwrap()
                .contains(&expired)
        );
        drop(blocker);
    };
    let (written, ()) = tokio::join!(store.write(lease, [row("slow", b"a", 2)].into()), meanwhile);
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
    let (node, proxy) = (Node::start_local().await, Proxy::start(server.port).await);
    let two_hosts = url_of(proxy.port).replace('@', "@127.0.0.1:1,");
    let store = node.open_store(&two_hosts).await.unwrap();
    let note = start_note(&node, "a").await;
    proxy.cut(Cut::OpenedBefore(Instant::now()));
    note.replace("first".into()).timeout(TIMEOUT).await.unwrap();

    server.stop(Signal::INT);
    server
        .command("touch".as_ref())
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

#[tokio::test]
#[ignore = "needs PostgreSQL and openssl"]
async fn tls_verifies_the_certificate_as_sslmode_says() {
    let mut server = PostgresServer::new().await;
    refused(&(server.url() + "?sslmode=require"), "does not support TLS").await;
    server
        .execute("CREATE USER ann SUPERUSER PASSWORD 'sesame'")
        .await;
    create_certificates(&server);
    let folder = server.folder.path().display().to_string();
    server.stop(Signal::INT);
    server.start(&["--ssl=on"]).await;

    for (host, options, outcome) in [
        ("admin@127.0.0.1", "sslmode=disable", Ok(false)),
        ("admin@127.0.0.1", "sslmode=prefer", Ok(true)),
        ("admin@127.0.0.1", "sslmode=require", Ok(true)),
        (
            "admin@127.0.0.1",
            "sslmode=require&sslrootcert=~/other.crt",
            Err("UnknownIssuer"),
        ),
        (
            "admin@127.0.0.1",
            "sslmode=verify-ca&sslrootcert=~/ours.crt",
            Ok(true),
        ),
        (
            "admin@127.0.0.1",
            "sslmode=verify-full&sslrootcert=~/ours.crt",
            Err("not valid for name"),
        ),
        (
            "admin@localhost",
            "sslmode=verify-full&sslrootcert=~/ours.crt",
            Ok(true),
        ),
        (
            "admin@localhost",
            "sslrootcert=~/other.crt&hostaddr=127.0.0.1",
            Err("UnknownIssuer"),
        ),
        (
            "admin@localhost",
            "sslmode=verify-full&hostaddr=127.0.0.1",
            Err("certificate"),
        ),
        ("ann:sesame@localhost", "channel_binding=require", Ok(true)),
        (
            &format!("admin@{}", folder.replace('/', "%2F")),
            "sslmode=prefer",
            Ok(false),
        ),
    ] {
        let (name, options) = (rand::random::<u32>(), options.replace('~', &folder));
        let url = format!(
            "postgres://{host}:{}/postgres?{options}&application_name={name}",
            server.port
        );
        match outcome {
            Err(reason) => drop(refused(&url, reason).await),
            Ok(is_encrypted) => {
                let _store = noex_store::open(&url).await.expect(&url);
                let connections = format!(
                    "pg_stat_ssl JOIN pg_stat_activity USING (pid)
                     WHERE application_name = '{name}' AND ssl = {is_encrypted}"
                );
                assert_eq!(server.count(&connections).await, 3, "{url}");
            }
        }
    }
}

/// Creates two certificate authorities, `ours` and `other`, and a server certificate that is signed
/// by `ours`.
fn create_certificates(server: &PostgresServer) {
    let signed = "-CA ours.crt -CAkey ours.key -addext subjectAltName=DNS:localhost \
                  -addext basicConstraints=CA:FALSE";
    for (name, more) in [("ours", ""), ("other", ""), ("server", signed)] {
        let arguments = format!(
            "req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN={name} \
             -keyout {name}.key -out {name}.crt {more}"
        );
        run(server
            .command("openssl".as_ref())
            .args(arguments.split_whitespace()));
    }
}
