//! Tests `noex store copy` and `noex store backup`.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::process::{Command, Stdio};
use std::time::Duration;

use noex_durable::backend::{Key, NO_LEASE, Origin, Row, StoredTime};
use noex_testkit::PostgresServer;
use tempfile::TempDir;
use test_stores::nodes::Nodes;
use test_stores::protocol::{ACCOUNTS, Event, Order, Plan, now};

use crate::cli::program::{assert_fails, backup, command, copy, file_url, noex};
use crate::stores::checker::check;
use crate::stores::conformance::{row, write_all};

/// Returns states that fill several batches, with different versions, formats and alarms.
pub(crate) fn states() -> Vec<Row> {
    let state = |number: u16| Row {
        format: number.into(),
        due: number
            .is_multiple_of(3)
            .then_some(StoredTime::from_millis(number.into())),
        data: Some(vec![number as u8; 8_000].into()),
        ..row("kind", &number.to_be_bytes(), 5 + u64::from(number))
    };
    (0..700).map(state).collect()
}

pub(crate) async fn write(url: &str, rows: &[Row]) {
    let store = noex_store::open(url).await.unwrap();
    store.close(write_all(&*store, rows).await).await.unwrap();
}

/// Returns the rows that the store has for the keys of `rows`.
async fn stored(url: &str, rows: &[Row]) -> Vec<Row> {
    let store = noex_store::open(url).await.unwrap();
    let keys: Vec<Key> = rows.iter().map(|it| it.key.clone()).collect();
    let stored = store.read(&keys).await.unwrap().into_iter().flatten();
    store.close(NO_LEASE).await.unwrap();
    let stored = stored.map(|it| it.row);
    stored.filter(|it| it.data.is_some()).collect()
}

async fn origin_of(url: &str) -> Origin {
    let store = noex_store::open(url).await.unwrap();
    let floor = store.read(&[Key::epoch_floor()]).await.unwrap().remove(0);
    let origin = Origin::of(store.id(), floor.as_ref().map(|floor| &floor.row));
    store.close(NO_LEASE).await.unwrap();
    origin
}

async fn assert_is_unfinished(url: &str) {
    let error = noex_store::open(url).await.unwrap_err();
    assert!(error.to_string().contains("unfinished copy"), "{error}");
}

/// Deletes the first state, changes the second one, and creates the third one again.
async fn change(url: &str, states: &[Row]) {
    let next = |index: usize, data: Option<&'static str>| Row {
        version: states[index].version.next(),
        data: data.map(Into::into),
        ..states[index].clone()
    };
    write(url, &[next(0, None), next(1, Some("b")), next(2, None)]).await;
    write(url, &[row("kind", &states[2].key.key.0, 1)]).await;
}

/// Checks the target of a copy that was interrupted before `change`, and finished after it.
async fn assert_is_finished(from: &str, to: &str, states: &[Row]) {
    let mut expected = stored(from, states).await;
    assert_eq!(expected.len(), states.len() - 1);
    expected[1].version = states[2].version.next();
    assert!(stored(to, states).await == expected);
}

/// Begins a copy of [`states`]. The operating system kills it when its file grows beyond 5 MiB.
fn interrupt_copy_to_file(from: &str, to: &str) {
    let limited = Command::new("bash")
        .args(["-c", "ulimit -c 0 -f 5120 && exec \"$@\"", "bash"])
        .arg(command(&[]).get_program())
        .args(["store", "copy", from, to])
        .output()
        .unwrap();
    assert_eq!(limited.status.code(), None, "{limited:?}");
    assert!(limited.stderr.starts_with(b"copied 256"), "{limited:?}");
}

/// Begins a copy of [`states`] to the existing store of `server`, and kills it.
async fn interrupt_copy_to_postgres(from: &str, server: &PostgresServer) {
    // The copy can't end, because this transaction has locked its last key.
    let lock = "BEGIN; INSERT INTO noex_state (kind, key, version, format, lease) \
                VALUES ('kind', '\\x02bb', 1, 0, 0)";
    let client = server.client().await;
    client.batch_execute(lock).await.unwrap();
    let mut command = command(&["store", "copy", from, &server.url()]);
    let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
    let line = BufReader::new(child.stderr.take().unwrap()).lines().next();
    child.kill().unwrap();
    assert!(!child.wait().unwrap().success());
    assert_eq!(line.unwrap().unwrap(), "copied 256 of 700 states");
    client.batch_execute("ROLLBACK").await.unwrap();
}

fn plan(min_hosts: usize) -> Plan {
    Plan {
        min_hosts,
        pause: Duration::from_millis(50),
        ..Plan::default()
    }
}

#[tokio::test]
async fn a_copy_has_all_states_is_private_and_leaves_the_source_unchanged() {
    let folder = TempDir::new().unwrap();
    let states = states();
    let [from, to, empty] = ["from", "to", "empty"].map(|it| file_url(&folder, it));
    write(&from, &states).await;
    write(&empty, &[]).await;
    let path = |name| folder.path().join(name);
    fs::set_permissions(path("empty"), Permissions::from_mode(0o644)).unwrap();
    let before = fs::read(path("from")).unwrap();
    for (to, name) in [(&to, "to"), (&empty, "empty")] {
        let output = copy(&from, to).await.unwrap();
        for line in ["copied 256 of 700", "compared 700 of 700", "same 700"] {
            assert!(output.contains(line), "{output}");
        }
        assert!(stored(to, &states).await == states);
        let mode = fs::metadata(path(name)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
    }
    assert!(!copy(&from, &to).await.unwrap().contains("copied"));
    assert!(fs::read(path("from")).unwrap() == before);
}

#[tokio::test]
async fn a_backup_and_its_copy_have_the_origin_of_the_first_store() {
    let folder = TempDir::new().unwrap();
    let [first, saved, restored, other] =
        ["first", "saved", "restored", "other"].map(|it| file_url(&folder, it));
    let rows = [row("kind", b"key", 1)];
    write(&first, &rows).await;
    write(&other, &rows).await;
    let origin = origin_of(&first).await;

    backup(&first, &saved).await.unwrap();
    copy(&saved, &restored).await.unwrap();
    assert_eq!(origin_of(&saved).await, origin);
    assert_eq!(origin_of(&restored).await, origin);
    assert_ne!(origin_of(&other).await, origin);
}

#[tokio::test]
async fn a_copy_refuses_wrong_sources_and_targets() {
    let folder = TempDir::new().unwrap();
    let [a, b, link, twin, missing, new] =
        ["a", "b", "link", "twin", "missing", "new"].map(|it| file_url(&folder, it));
    let path = |name| folder.path().join(name);
    let ours = [row("kind", b"key", 2)];
    let theirs = [row("kind", b"key", 1)];
    write(&a, &ours).await;
    write(&b, &theirs).await;
    symlink(path("a"), path("link")).unwrap();
    fs::copy(path("a"), path("twin")).unwrap();

    assert_fails(copy(&missing, &new).await, "No such file");
    assert_fails(copy("a", &new).await, "source: invalid store");
    for same in [&a, &link, &twin] {
        assert_fails(copy(&a, same).await, "the same store");
    }
    assert_fails(copy(&a, &b).await, "has other states");
    assert_eq!(stored(&b, &theirs).await, theirs);
    let _node = noex_store::open(&b).await.unwrap();
    assert_fails(copy(&b, &new).await, "stop all nodes");
    assert_fails(copy(&a, &b).await, "has this file open");
    fs::write(path("a"), "garbage".repeat(999)).unwrap();
    assert_fails(copy(&a, &new).await, "source: store damaged");
    assert!(!path("missing").exists() && !path("new").exists());
}

#[tokio::test]
async fn contract_c65_a_killed_copy_to_a_file_is_refused_until_a_second_run_finishes_it() {
    let folder = TempDir::new().unwrap();
    let states = states();
    let [from, to, other, new] = ["from", "to", "other", "new"].map(|it| file_url(&folder, it));
    write(&from, &states).await;
    write(&other, &[]).await;
    interrupt_copy_to_file(&from, &to);
    assert_is_unfinished(&to).await;
    assert_fails(copy(&to, &new).await, "unfinished copy");
    assert_fails(copy(&other, &to).await, "another store");

    change(&from, &states).await;
    copy(&from, &to).await.unwrap();
    assert_is_finished(&from, &to, &states).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c65_a_killed_copy_to_postgres_is_refused_until_a_second_run_finishes_it() {
    let folder = TempDir::new().unwrap();
    let states = states();
    let server = PostgresServer::new().await;
    let from = file_url(&folder, "a");
    let back = file_url(&folder, "b");
    let to = server.url();
    write(&from, &states).await;
    assert_fails(copy(&to, &back).await, "there is no store");
    assert_eq!(server.count("pg_class WHERE relname ~ 'noex'").await, 0);
    write(&to, &[]).await;
    assert_fails(copy(&to, &to).await, "the same store");

    interrupt_copy_to_postgres(&from, &server).await;
    assert_is_unfinished(&to).await;

    change(&from, &states).await;
    copy(&from, &to).await.unwrap();
    assert_is_finished(&from, &to, &states).await;
    copy(&to, &back).await.unwrap();
    assert_is_finished(&from, &back, &states).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_tables_of_a_new_target_never_exist_without_the_mark() {
    let folder = TempDir::new().unwrap();
    let server = PostgresServer::new().await;
    let from = file_url(&folder, "a");
    write(&from, &[row("kind", b"a", 1)]).await;
    // The copy fails at its first request after it has created the tables.
    let stop = "CREATE FUNCTION stop() RETURNS event_trigger LANGUAGE plpgsql
        AS $$ BEGIN
        ALTER TABLE noex_lease DROP CONSTRAINT IF EXISTS stop, ADD CONSTRAINT stop CHECK (false);
        END $$;
        CREATE EVENT TRIGGER stop ON ddl_command_end WHEN TAG IN ('CREATE INDEX')
        EXECUTE FUNCTION stop()";
    server.execute(stop).await;
    assert_fails(copy(&from, &server.url()).await, "check constraint");
    assert_is_unfinished(&server.url()).await;
    let resume = "ALTER TABLE noex_lease DROP CONSTRAINT stop";
    server.execute(resume).await;
    copy(&from, &server.url()).await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_output_has_no_password() {
    let folder = TempDir::new().unwrap();
    let server = PostgresServer::new().await;
    let file = file_url(&folder, "a");
    let port = server.port;
    write(&file, &[]).await;
    for url in [
        format!("postgres://ann:hunter2@127.0.0.1:{port}/postgres"),
        format!("postgres://ann@127.0.0.1:{port}/postgres?password=hunter2&unknown=1"),
        format!("postgre://ann:hunter2@127.0.0.1:{port}/postgres"),
    ] {
        let file = &*file;
        let url = &*url;
        for arguments in [
            &["store", "copy", file, url][..],
            &["store", "copy", url, file],
            &["store", "backup", file, url],
            &["store", "copy", file, file, url],
            &["store", url],
            &[url],
        ] {
            let text = noex(arguments).await.unwrap_err();
            assert!(!text.contains("hunter2"), "{text}");
        }
    }
}

/// The checker sees the events of all nodes, so it finds a lost deposit and an epoch that does not
/// rise from one store to the next.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c65_balances_and_epochs_go_from_a_file_to_a_cluster_and_back() {
    let folder = TempDir::new().unwrap();
    let server = PostgresServer::new().await;
    let first = file_url(&folder, "first");
    let last = file_url(&folder, "last");
    // Each of these leases raises the epoch of the file.
    for _ in 0..9 {
        write(&first, &[]).await;
    }
    let mut nodes = Nodes::new(first.clone(), plan(1));
    nodes.fill().await;
    nodes.stop(1).await;

    copy(&first, &server.url()).await.unwrap();
    (nodes.url, nodes.plan.min_hosts) = (server.url(), 2);
    nodes.fill().await;
    assert_fails(copy(&server.url(), &last).await, "stop all nodes");
    assert_fails(copy(&first, &server.url()).await, "uses the target");
    nodes.stop(2).await;
    nodes.kill(3);

    copy(&server.url(), &last).await.unwrap();
    (nodes.url, nodes.plan.min_hosts) = (last, 1);
    nodes.fill().await;
    check(&mut nodes, &[]).await;
}

#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
#[tokio::test]
async fn contract_c65_a_backup_under_load_has_each_answered_change_and_can_be_restored() {
    let folder = TempDir::new().unwrap();
    let data = file_url(&folder, "data");
    let mut nodes = Nodes::new(data.clone(), plan(1));
    nodes.plan.pause = Duration::from_millis(5);
    nodes.fill().await;
    let created = format!("created a new, empty store path={:?}", &data[5..]);
    assert!(nodes.log(1).contains(&created), "{}", nodes.log(1));
    nodes.order(1, Order::Grow(20_000)).await;
    let mut backups = Vec::new();
    for number in 0..12 {
        nodes.served(None).await;
        let began = now();
        let url = file_url(&folder, &number.to_string());
        backup(&data, &url).await.unwrap();
        backups.push((began, url));
    }
    let mut events = nodes.history().iter();
    assert!(!events.any(|it| matches!(it.event, Event::Failed { .. })));
    check(&mut nodes, &[]).await;

    // For each account, the amount of each deposit.
    let mut deposits = BTreeMap::new();
    for entry in nodes.history() {
        if let Event::Answered { item, changes, .. } = &entry.event {
            deposits.insert((item.clone(), changes.count), (entry.at, changes.latest[0]));
        }
    }
    for (began, url) in &backups {
        let node = noex::Node::start_local().await;
        let store = node.open_store(url).await.unwrap();
        let accounts = store.states("account", None).await.unwrap();
        assert_eq!(accounts.len(), ACCOUNTS);
        for account in accounts {
            let item: String = account.key().unwrap();
            let state = store.read_as("account", account.key).await;
            let state: serde_json::Value = state.unwrap().unwrap();
            let count = state["changes"]["count"].as_u64().unwrap();
            let previous = deposits[&(item.clone(), count - 1)].1;
            assert_eq!(state["changes"]["latest"][1], previous);
            let missing = deposits.get(&(item, count + 1));
            assert!(missing.is_none_or(|(answered, _)| answered > began));
        }
        node.stop().await;
    }

    fs::remove_file(&data[5..]).unwrap();
    copy(&backups[11].1, &data).await.unwrap();
    let mut restored = Nodes::new(data, plan(1));
    restored.fill().await;
    for entry in restored.history() {
        if let Event::Answered { changes, .. } = &entry.event {
            assert!(changes.count > 12, "{changes:?}");
        }
    }
    check(&mut restored, &[]).await;
}
