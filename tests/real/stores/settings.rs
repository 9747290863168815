//! Tests that noex sets or checks the settings of PostgreSQL that it relies on.

use noex_durable::backend::BackendError;
use noex_testkit::{PostgresServer, run};
use rustix::process::Signal;
use test_stores::nodes::Nodes;
use test_stores::protocol::Plan;
use test_stores::wait::eventually;

use crate::stores::conformance::{read, row, write_all};

#[tokio::test]
#[ignore = "needs PostgreSQL and openssl"]
async fn contract_c65_each_setting_of_the_server_is_set_or_checked() {
    let mut server = PostgresServer::new().await;
    let certificate = "req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 \
                       -subj /CN=server -keyout server.key -out server.crt";
    let mut openssl = server.command("openssl");
    run(openssl.args(certificate.split_whitespace()));
    server.stop(Signal::INT);
    server.start(&["--ssl=on", "--fsync=off"]).await;

    a_new_store_and_unsafe_settings_are_logged(&server).await;
    a_direct_connection_replaces_the_defaults(&server).await;
    a_kind_that_the_encoding_lacks_fails_only_its_write(&server).await;
    a_read_only_database_is_refused(&server).await;
}

async fn a_new_store_and_unsafe_settings_are_logged(server: &PostgresServer) {
    let plan = Plan {
        min_hosts: 9,
        ..Plan::default()
    };
    let mut nodes = Nodes::new(server.url(), plan);
    let mut log_until = async |text| {
        let run = nodes.start().await;
        eventually(text, async || nodes.log(run).contains(text)).await;
        nodes.log(run)
    };
    let log = log_until("fsync is off").await;
    let created = log.lines().find(|it| it.contains("store created"));
    let created = created.expect(&log);
    for part in [&server.port.to_string(), "database=\"postgres\"", "public"] {
        assert!(created.contains(part), "{created}");
    }
    server.execute("ALTER TABLE noex_state SET UNLOGGED").await;
    let log = log_until("noex_state is unlogged").await;
    assert!(!log.contains("store created"), "{log}");
}

async fn a_direct_connection_replaces_the_defaults(server: &PostgresServer) {
    let settings = [
        ("synchronous_commit", "remote_write", "on"),
        ("client_min_messages", "error", "warning"),
        (
            "default_transaction_isolation",
            "serializable",
            "read committed",
        ),
        ("statement_timeout", "1h", "5s"),
        ("lock_timeout", "1ms", "50ms"),
        ("client_encoding", "LATIN1", "UTF8"),
        ("enable_indexscan", "off", "on"),
        ("enable_seqscan", "on", "off"),
    ];
    server
        .execute("CREATE USER ann SUPERUSER PASSWORD 'sesame'")
        .await;
    for (name, default, _) in settings {
        let sql = format!(
            "ALTER USER ann SET {name} = '{default}';
             ALTER TABLE noex_state ADD {name} text DEFAULT current_setting('{name}')"
        );
        server.execute(&sql).await;
    }
    for mode in ["disable", "prefer", "require"] {
        let url = server.url().replace("admin", "ann:sesame") + "?sslmode=" + mode;
        let store = noex_store::open(&url).await.unwrap();
        write_all(&*store, [row(mode, b"a", 1)]).await;
        for (name, _, used) in settings {
            let rows = format!("noex_state WHERE kind = '{mode}' AND {name} = '{used}'");
            assert_eq!(server.count(&rows).await, 1, "{rows}");
        }
    }
}

async fn a_kind_that_the_encoding_lacks_fails_only_its_write(server: &PostgresServer) {
    let create = "CREATE DATABASE latin ENCODING LATIN1 TEMPLATE template0";
    server.execute(create).await;
    let url = server.url() + "?dbname=latin";
    let store = noex_store::open(&url).await.unwrap();
    let known = row("ä", b"\xff", 1);
    let unknown = row("账户", b"a", 1);
    let lease = write_all(&*store, [known.clone()]).await;
    assert_eq!(read(&*store, &unknown).await, None);
    let written = store.write(lease, [unknown].map(Into::into).into()).await;
    assert!(matches!(written, Err(BackendError::BadData(_))));
    assert_eq!(read(&*store, &known).await, Some(known));
}

async fn a_read_only_database_is_refused(server: &PostgresServer) {
    let read_only = "ALTER DATABASE latin SET default_transaction_read_only = on";
    server.execute(read_only).await;
    let error = noex_store::open(&(server.url() + "?dbname=latin")).await;
    let error = error.unwrap_err().to_string();
    assert!(error.contains("does not allow writes"), "{error}");
}
