//! Tests `NOEX_STORE_PREPARED_STATEMENTS=on`. Each test runs in a child process with this variable.

use std::process::Command;
use std::time::Duration;
use std::{env, io, thread};

use noex_durable::backend::{Backend, BackendError, Row};
use noex_testkit::{PgBouncer, PostgresServer, Process, run};
use tempfile::TempDir;
use test_stores::wait::eventually;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio_postgres::Client;

use crate::cli::program::{assert_fails, copy, file_url, noex};
use crate::stores::conformance::{conforms, read, row, write_all};
use crate::stores::postgres::refused;
use crate::stores::postgres_auxiliary::{TABLES, Writer, all_rows};

pub(super) const VARIABLE: &str = "NOEX_STORE_PREPARED_STATEMENTS";

const ADVICE: &str = "use PgBouncer 1.21 or later";

/// The pool has one session, so the other client sees what noex leaves in it.
#[test]
#[ignore = "needs PostgreSQL and PgBouncer"]
fn statements_are_planned_once_and_leave_the_settings_of_the_session_alone() {
    with_variable(async {
        let server = PostgresServer::new().await;
        let pooler = PgBouncer::start(&server, 1).await;
        let store = noex_store::open(&pooler.url()).await.unwrap();
        server
            .execute(
                "ALTER TABLE noex_state ADD mode text DEFAULT concat_ws(', ',
                    current_setting('synchronous_commit'), current_setting('transaction_isolation'),
                    current_setting('lock_timeout'), current_setting('enable_seqscan'))",
            )
            .await;
        let other = pooler.client().await;
        let changes = "SET search_path = ''; SET default_transaction_isolation = serializable;
            SET synchronous_commit = off; SET plan_cache_mode = force_custom_plan";
        other.batch_execute(changes).await.unwrap();

        let settings = "SELECT string_agg(name || setting, ' ') FROM pg_settings";
        let before = text(&other, settings).await;
        conforms(&*store).await;
        assert_eq!(text(&other, settings).await, before);

        let modes = server.psql("SELECT DISTINCT mode FROM noex_state");
        assert_eq!(modes, "on, read committed, 50ms, off\n");
        let is_generic = "SELECT (sum(generic_plans) > 1 AND sum(custom_plans) = 0)::text
            FROM pg_prepared_statements WHERE statement ~ 'noex_state'";
        assert_eq!(text(&other, is_generic).await, "true");
        assert!(!server.log().contains("WARNING"), "{}", server.log());

        other.batch_execute("RESET ALL").await.unwrap();
        let store = noex_store::open(&pooler.url()).await.unwrap();
        let state = row("late", b"a", 1);
        assert_eq!(read(&*store, &state).await, None);
        server.execute("UPDATE noex_store SET id = 7").await;
        let error = store.read(&[state.key]).await.unwrap_err().to_string();
        assert!(error.contains("another server or store"), "{error}");
    });
}

/// With one session, prepared statements would seem to work behind each of these poolers.
#[test]
#[ignore = "needs PostgreSQL and PgBouncer"]
fn a_pooler_without_support_is_refused_even_if_it_is_idle() {
    with_variable(async {
        let server = PostgresServer::new().await;
        for pooler in [
            PgBouncer::installed(&server, 1).await,
            PgBouncer::with_statement_cache(&server, 1, 0).await,
            PgBouncer::with_settings(&server, 1, "pool_mode = session").await,
        ] {
            let url = pooler.url();
            assert!(refused(&url, ADVICE).await.contains(VARIABLE));
            assert_fails(noex(&["store", "list", &url]).await, ADVICE);
            let left = "SELECT count(*)::text FROM pg_prepared_statements";
            assert_eq!(text(&pooler.client().await, left).await, "0");
        }
        assert_eq!(server.count("pg_class WHERE relname ^@ 'noex'").await, 0);
    });
}

#[test]
#[ignore = "needs PostgreSQL and PgBouncer"]
fn a_pooler_that_stops_translating_names_runs_no_statement_of_another_client() {
    with_variable(async {
        let server = PostgresServer::new().await;
        let pooler = PgBouncer::start(&server, 1).await;
        let store = noex_store::open(&pooler.url()).await.unwrap();
        let lease = write_all(&*store, [row("note", b"a", 1)]).await;
        assert_eq!(store.kinds().await.unwrap().len(), 1);

        // These are the names of tokio-postgres. A sequence also counts runs that are rolled back.
        pooler.set("max_prepared_statements = 0").await;
        server.execute("CREATE SEQUENCE runs").await;
        let other = pooler.client().await;
        for number in 0..100 {
            let prepare = format!("PREPARE s{number} AS SELECT nextval('runs')::text");
            other.batch_execute(&prepare).await.unwrap();
        }

        let second = row("note", b"a", 2);
        let write = || store.write(lease, [second.clone().into()].into());
        for _connection in ["old", "new"] {
            let errors = [store.kinds().await.err(), write().await.err()];
            assert_eq!(server.count("runs WHERE is_called").await, 0);
            for error in errors {
                assert!(
                    matches!(&error, Some(BackendError::Unavailable(text)) if text.contains(ADVICE)),
                    "{error:?}"
                );
            }
        }

        pooler.set("max_prepared_statements = 200").await;
        eventually("it is written", async || write().await == Ok(vec![])).await;
        wait_until_read(&*store, &second).await;
    });
}

#[test]
#[ignore = "needs PostgreSQL and PgBouncer"]
fn a_small_cache_and_restarts_of_the_pooler_lose_nothing() {
    with_variable(async {
        let server = PostgresServer::new().await;
        let mut pooler = PgBouncer::with_statement_cache(&server, 2, 1).await;
        let Writer { store, lease } = Writer::open(&pooler.url()).await;
        for version in 1..=3 {
            // The state does not fit into the buffers of a socket.
            let large = Row {
                data: Some(vec![version; 6 << 20].into()),
                ..row("restarts", b"a", version.into())
            };
            let write = || store.write(lease, [large.clone().into()].into());
            eventually("it is written", async || write().await == Ok(vec![])).await;
            pooler.restart().await;
            wait_until_read(&*store, &large).await;
        }
    });
}

#[test]
#[ignore = "takes long, and needs PostgreSQL and PgBouncer"]
fn all_requests_work_if_the_cache_evicts_statements_constantly() {
    with_variable(async {
        let server = PostgresServer::new().await;
        let pooler = PgBouncer::with_statement_cache(&server, 2, 3).await;
        conforms(&*noex_store::open(&pooler.url()).await.unwrap()).await;
    });
}

/// The pooler parses an evicted statement again, in the middle of a request. If that fails, its cache
/// is stale until the response ends, which the relay delays.
#[test]
#[ignore = "needs PostgreSQL and PgBouncer"]
fn a_locked_table_is_no_outage_for_a_new_a_cached_or_an_evicted_statement() {
    with_variable(async {
        let server = PostgresServer::new().await;
        let other = server.client().await;
        let relay = start_relay_that_pauses_after_errors(server.port).await;
        for size in [1_u8, 200] {
            let settings = format!(
                "max_prepared_statements = {size}\nserver_tls_sslmode = disable\n\
                 [databases]\npostgres = host=127.0.0.1 port={relay} user=admin"
            );
            let pooler = PgBouncer::with_settings(&server, 1, &settings).await;
            let Writer { store, lease } = Writer::open(&pooler.url()).await;
            for version in 1..=2 {
                let write = || store.write(lease, [row("note", &[size], version).into()].into());
                other.batch_execute("BEGIN; LOCK noex_state").await.unwrap();
                assert_eq!(write().await, Err(BackendError::Locked));
                other.batch_execute("COMMIT").await.unwrap();
                assert_eq!(write().await, Ok(vec![]));
            }
        }
    });
}

#[test]
#[ignore = "needs PostgreSQL and PgBouncer"]
fn cached_statements_survive_migrations_and_altered_columns() {
    with_variable(async {
        let server = PostgresServer::new().await;
        let pooler = PgBouncer::start(&server, 1).await;
        let url = pooler.url();
        let writer = Writer::open(&url).await;
        let write_and_read = async |key: &[u8]| {
            let state = row("note", key, 1);
            writer.write(state.clone(), all_rows("note")).await.unwrap();
            assert_eq!(read(&*writer.store, &state).await, Some(state));
        };
        write_and_read(b"before").await;

        let undo =
            format!("DROP TABLE {TABLES}; ALTER TABLE noex_store DROP version, DROP revision");
        server.execute(&undo).await;
        noex(&["store", "migrate", &url]).await.unwrap();
        noex_store::set_patches(&url, true).await.unwrap();
        write_and_read(b"after").await;

        // This changes the result type of a statement that the pooler has cached.
        let kinds = writer.store.kinds().await.unwrap();
        server
            .execute(r#"ALTER TABLE noex_state ALTER kind TYPE varchar COLLATE "C""#)
            .await;
        eventually("the kinds are listed", async || {
            writer.store.kinds().await.as_ref() == Ok(&kinds)
        })
        .await;
    });
}

#[test]
#[ignore = "needs PostgreSQL and PgBouncer"]
fn the_command_line_lists_and_copies_in_both_directions() {
    with_variable(async {
        let server = PostgresServer::new().await;
        let pooler = PgBouncer::start(&server, 2).await;
        let url = pooler.url();
        let folder = TempDir::new().unwrap();
        let source = file_url(&folder, "source");
        let state = row("note", b"a", 1);
        let writer = Writer::open(&source).await;
        writer.write(state.clone(), all_rows("note")).await.unwrap();
        writer.store.close(writer.lease).await.unwrap();

        copy(&source, &url).await.unwrap();
        for command in ["list", "usage"] {
            let output = noex(&["store", command, &url]).await.unwrap();
            assert!(output.contains("note"), "{output}");
        }
        let target = file_url(&folder, "target");
        copy(&url, &target).await.unwrap();
        let restored = noex_store::open(&target).await.unwrap();
        assert_eq!(read(&*restored, &state).await.unwrap().data, state.data);
    });
}

#[test]
#[ignore = "needs PostgreSQL, PgBouncer and openssl"]
fn each_transport_works_and_required_tls_is_never_skipped() {
    with_variable(async {
        let server = PostgresServer::new().await;
        let request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=pooler -keyout key -out crt";
        run(server.command("openssl").args(request.split(' ')));
        let folder = server.folder().display();
        let settings = format!(
            "unix_socket_dir = {folder}\nclient_tls_sslmode = allow\n\
             client_tls_key_file = key\nclient_tls_cert_file = crt"
        );
        let pooler = PgBouncer::with_settings(&server, 2, &settings).await;
        let unix = |port| format!("host={folder} port={port} user=admin dbname=postgres");

        for address in [
            format!("{}?sslmode=require", pooler.url()),
            format!("{}?sslmode=disable", pooler.url()),
            unix(pooler.port),
            unix(server.port),
            server.url(),
        ] {
            let store = noex_store::open(&address).await.unwrap();
            let state = row("note", address.as_bytes(), 1);
            write_all(&*store, [state.clone()]).await;
            assert_eq!(read(&*store, &state).await, Some(state));
        }

        refused(
            &format!("{}?sslmode=require", server.url()),
            "does not support TLS",
        )
        .await;
        let read_only = "options=-cdefault_transaction_read_only=on";
        refused(
            &format!("{} {read_only}", unix(server.port)),
            "does not allow writes",
        )
        .await;
    });
}

#[test]
#[ignore = "takes long, and needs PostgreSQL, PgBouncer and openssl"]
fn the_other_tests_of_poolers_and_addresses_pass_with_prepared_statements() {
    for name in [
        "contract_c65_a_commit_that_the_standby_lacks_is_neither_confirmed_nor_read",
        "contract_c65_an_address_leads_where_it_leads_psql",
        "contract_c65_faults_behind_a_pooler_lose_no_answered_change",
        "contract_c65_tls_is_used_and_checked_as_by_psql",
        "contract_c69_a_view_that_an_index_rejects_is_bad_data_with_the_cause",
        "contract_c79_a_user_from_whom_rows_are_hidden_is_refused",
        "contract_c79_behind_a_pooler_a_lock_delays_only_the_keys_that_it_concerns",
        "contract_c95_no_statement_grows_behind_a_pooler",
        "contract_c103_a_prefetch_reads_all_its_pages_ahead_also_behind_a_pooler",
        "a_failed_prefetch_fails_no_commit_and_closes_no_connection",
        "a_prefetch_behind_a_pooler_leaves_the_session_alone",
        "a_table_that_is_partitioned_while_nodes_run_loses_no_row",
        "no_scan_is_compiled_behind_a_pooler",
        "only_the_changes_of_a_large_state_are_written",
    ] {
        run_in_child(name);
    }
}

/// Runs `test` if the variable is set. Otherwise, runs the current test again in a child process.
fn with_variable(test: impl Future<Output = ()>) {
    if env::var(VARIABLE).as_deref() == Ok("on") {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_all().build().unwrap().block_on(test);
    } else {
        run_in_child(thread::current().name().unwrap());
    }
}

fn run_in_child(test: &str) {
    let mut command = Command::new(env::current_exe().unwrap());
    let mut child = Process::spawn(command.args(["--ignored", test]).env(VARIABLE, "on"));
    assert!(child.wait().success(), "{test} has failed");
    assert!(
        child.output().text().contains("ok. 1 passed"),
        "{test} is not one test"
    );
}

/// Returns the port of the relay, which runs until the test ends.
async fn start_relay_that_pauses_after_errors(server_port: u16) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(relay_connection(client, server_port));
        }
    });
    port
}

async fn relay_connection(mut client: TcpStream, server_port: u16) -> io::Result<()> {
    let mut server = TcpStream::connect(("127.0.0.1", server_port)).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (mut from_client, to_client) = client.split();
    let (from_server, mut to_server) = server.split();
    tokio::select! {
        copied = tokio::io::copy(&mut from_client, &mut to_server) => copied.map(drop),
        ended = relay_responses(from_server, to_client) => ended,
    }
}

async fn relay_responses(mut server: ReadHalf<'_>, mut client: WriteHalf<'_>) -> io::Result<()> {
    /// The store retries a locked request sooner than this.
    const PAUSE: Duration = Duration::from_millis(600);
    const ERROR_RESPONSE: u8 = b'E';
    loop {
        let tag = server.read_u8().await?;
        let length = server.read_u32().await?;
        let mut body = vec![0; length as usize - size_of::<u32>()];
        server.read_exact(&mut body).await?;
        let message = [&[tag][..], &length.to_be_bytes(), &body].concat();
        client.write_all(&message).await?;
        if tag == ERROR_RESPONSE {
            tokio::time::sleep(PAUSE).await;
        }
    }
}

async fn wait_until_read(store: &dyn Backend, expected: &Row) {
    let keys = [expected.key.clone()];
    eventually("the store answers", async || {
        store.read(&keys).await.is_ok()
    })
    .await;
    assert!(read(store, expected).await.as_ref() == Some(expected));
}

async fn text(client: &Client, query: &str) -> String {
    client.query_typed_one(query, &[]).await.unwrap().get(0)
}
