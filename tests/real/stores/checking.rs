//! Tests `Store::check`, and a program with `NOEX_CHECK_STORE`.

use std::collections::BTreeMap;
use std::fs;
use std::net::TcpListener;
use std::process::Command;

use noex::prelude::*;
use noex_durable::backend::{Row, StoredTime};
use noex_testkit::{PostgresServer, example};
use serde_json::json;
use tempfile::TempDir;

use crate::cli::copy::write;
use crate::cli::program::file_url;
use crate::stores::stored_wallets::{Cents, NodePair, euros, on_each_store, state};

on_each_store!(a_check_reports_formats_failures_and_dropped_fields);
async fn a_check_reports_formats_failures_and_dropped_fields(place: NodePair) {
    let garbage = Row {
        data: Some([0xc1][..].into()),
        ..euros(1_001, 0)
    };
    let special = [
        euros(1_000, -1),
        garbage,
        state("wallet", 1_002, 2, Cents { cents: 1 }),
        state("wallet", "ann", 1, Cents { cents: 1 }),
        state("wallet", 1_003, 1, json!({ "cents": 1, "nick": "a" })),
        state("wallet", 1_004, 0, json!({ "euros": 1, "nick": "b" })),
        state("wallet", -1, 1, Cents { cents: 1 }),
        state("other", 1, 0, ()),
    ];
    let plain = (0..300).map(|key| euros(key, key.into()));
    place.put(plain.chain(special.clone())).await;
    let before = place.store.states("wallet", None).await.unwrap();

    let report = place.store.check::<Cents>().await.unwrap();
    assert_eq!((report.states, report.failed, report.dropping), (307, 4, 2));
    assert_eq!(report.named, 1);
    assert_eq!(report.formats, [(0, 303), (1, 3), (2, 1)].into());
    assert_eq!(report.dropped, [("nick".to_owned(), 2)].into());
    let text = report.to_string();
    for (failure, (key, error)) in report.failures.iter().zip([
        ("1000 (format 0)", "overdrawn"),
        ("1001 (format 0)", ""),
        ("1002 (format 2)", "this program has format 1"),
        ("-1 (format 1)", "its key is not a `u32`"),
    ]) {
        assert!(
            text.contains(key) && failure.error.contains(error),
            "{text}"
        );
    }
    assert_eq!(report.failures[0].state.key(), Ok(1_000));
    assert!(
        text.contains("`nick`: 2") && !text.contains('\x1b'),
        "{text}"
    );
    assert_eq!(place.store.states("wallet", None).await.unwrap(), before);
}

#[tokio::test(start_paused = true)]
async fn a_report_stays_small() {
    let place = NodePair::simulated().await;
    let long = "x".repeat(1_000);
    let failing = (0..1_010).map(|key| state("wallet", key, 1, json!({ "cents": long })));
    let field = |key| BTreeMap::from([("cents".to_owned(), 1), (format!("field_{key}"), 1)]);
    let dropping = (2_000..3_010).map(|key| state("wallet", key, 1, field(key)));
    place.put(failing.chain(dropping)).await;
    let report = place.store.check::<Cents>().await.unwrap();
    assert_eq!((report.failed, report.failures.len()), (1_010, 1_000));
    assert_eq!((report.dropping, report.dropped.len()), (1_010, 1_000));
    assert!(report.failures.iter().all(|it| it.error.len() < 600));
    let text = report.to_string();
    assert!(text.lines().count() < 50 && text.contains("and 990 more"));
}

#[derive(Serialize, Deserialize)]
struct Basket {
    items: BTreeMap<String, Cents>,
}

#[noex::server(entity, durable, protocol = "basket")]
impl Basket {
    const fn init(_key: u32) -> Self {
        let items = BTreeMap::new();
        Self { items }
    }
}

#[tokio::test(start_paused = true)]
async fn the_fields_in_a_large_map_hide_no_other_field() {
    let place = NodePair::simulated().await;
    let basket = |key, count| {
        let item = |it| (format!("k{it}"), json!({ "cents": 1, "note": 1 }));
        let items: BTreeMap<_, _> = (0..count).map(item).collect();
        state("basket", key, 0, json!({ "items": items, "nick": "a" }))
    };
    let rows = [basket(1, 2_500), basket(2, 100)];
    place.put(rows.clone()).await;
    let report = place.store.check::<Basket>().await.unwrap();
    assert!(report.to_string().contains("`nick`: 2"), "{report}");
    let notes = Vec::from_iter((0..100).map(|it| format!("items.k{it}.note")));
    let notes = Vec::from_iter(notes.iter().map(String::as_str));
    let refreshed = place.store.drop_fields::<Basket>(&notes).await.unwrap();
    assert_eq!(refreshed.unchanged, 2);
}

#[derive(PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Address {
    street: String,
    #[serde(default)]
    floor: u8,
}

/// Its destructor panics for the number 13.
#[derive(Serialize, Deserialize)]
struct Flat(u8);

impl Drop for Flat {
    fn drop(&mut self) {
        assert_ne!(self.0, 13, "unlucky");
    }
}

#[noex::server(entity, durable, protocol = "flat")]
impl Flat {
    fn init(_address: Address) -> Self {
        Self(0)
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_that_decodes_fails_if_no_call_reaches_it_and_so_does_a_panic() {
    let place = NodePair::simulated().await;
    let rows = [
        state("flat", ("a",), 0, 1),
        state("flat", ("b", 1), 0, 1),
        state("flat", ("c", 1), 0, 13),
    ];
    place.put(rows).await;
    let report = place.store.check::<Flat>().await.unwrap();
    let [key, panic] = &report.failures[..] else {
        panic!("{report}");
    };
    assert!(key.error.contains(r#"encoded as ["a", 0]"#), "{report}");
    assert!(panic.error.contains("unlucky"), "{report}");
}

/// Returns the test program, with a `main` that would fail, and with ports that it can't listen on.
fn program(taken: &TcpListener) -> Command {
    let mut command = Command::new(example("test_store_node"));
    let port = taken.local_addr().unwrap().port().to_string();
    command.env_clear().env("RELEASE_TASK", "none");
    command.env("NOEX_PORT", &port).env("NOEX_HTTP", &port);
    command
}

/// Returns the exit code and the output of a check with these variables.
fn run(variables: &[(&str, &str)]) -> (i32, String) {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let output = program(&taken).envs(variables.iter().copied()).output();
    let output = output.unwrap();
    let text = String::from_utf8([output.stderr, output.stdout].concat()).unwrap();
    (output.status.code().unwrap(), text)
}

pub(crate) fn check_store(url: &str) -> (i32, String) {
    run(&[("NOEX_CHECK_STORE", "1"), ("NOEX_STORE", url)])
}

#[track_caller]
pub(crate) fn assert_exits((code, output): (i32, String), expected: i32, parts: &[&str]) {
    let has_parts = parts.iter().all(|part| output.contains(part));
    assert!(code == expected && has_parts, "{code}: {output}");
}

/// A state of the test program, with an alarm that is due.
fn account(name: &str, extra: &str) -> Row {
    let mut value = json!({ "name": name, "changes": { "count": 0, "latest": [] }, "padding": "" });
    if !extra.is_empty() {
        value[extra] = json!(1);
    }
    Row {
        due: Some(StoredTime::from_millis(1)),
        ..state("account", name, 0, value)
    }
}

#[tokio::test]
async fn contract_c81_a_program_checks_its_store_and_exits_without_running() {
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "data");
    let check = |code, parts: &[&str]| {
        let bytes = || fs::read(folder.path().join("data")).unwrap();
        let before = bytes();
        assert_exits(check_store(&url), code, parts);
        assert!(bytes() == before);
    };
    write(&url, &[account("ann", "")]).await;
    check(0, &["Account): 1 states\n  format 0: 1\n", "\npassed"]);
    write(&url, &[account("bob", "nick")]).await;
    check(3, &["`nick`: 1", "\nneeds a look"]);
    write(&url, &[state("account", "eve", 0, "text")]).await;
    check(1, &["\"eve\" (format 0): ", "`nick`: 1", "\nfailed"]);
}

#[tokio::test]
async fn a_kind_without_a_type_is_named_and_does_not_pass() {
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "data");
    write(&url, &[state("gone\x1b", 1, 0, ())]).await;
    assert_exits(check_store(&url), 3, &["gone\\u{1b}: not checked"]);
}

#[tokio::test]
#[ignore = "takes long: 10,000 states"]
async fn a_check_shows_its_progress_while_a_node_has_the_file() {
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "data");
    let rows = Vec::from_iter((0..10_001).map(|it| account(&it.to_string(), "")));
    write(&url, &rows).await;
    let node = Node::start_local().await;
    node.open_store(&url).await.unwrap();
    let parts = ["account: 10000 states so far", "10001 states\n"];
    assert_exits(check_store(&url), 0, &parts);
}

#[test]
fn a_check_that_can_not_read_the_store_exits_with_2_and_creates_none() {
    let folder = TempDir::new().unwrap();
    assert_exits(check_store(&file_url(&folder, "typo")), 2, &["typo"]);
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 0);
    assert_exits(run(&[("NOEX_CHECK_STORE", "Yes")]), 2, &["set NOEX_STORE"]);
    assert_exits(run(&[("NOEX_CHECK_STORE", "all")]), 2, &["write `true`"]);
    assert_exits(run(&[("NOEX_CHECK_STORE", "0")]), 1, &["start the node"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c81_a_check_needs_no_right_to_change_the_database() {
    let server = PostgresServer::new().await;
    assert_exits(check_store(&server.url()), 2, &["there is no store"]);
    assert_eq!(server.count("pg_class WHERE relname ~ '^noex'").await, 0);

    let deleted = Row {
        data: None,
        ..state("deleted", 1, 0, ())
    };
    write(&server.url(), &[account("ann", ""), deleted]).await;
    let reader = "CREATE USER reader PASSWORD 'secret'; \
                  GRANT SELECT ON noex_store, noex_lease, noex_state TO reader; \
                  ALTER USER reader SET default_transaction_read_only = on";
    server.execute(reader).await;
    let url = server.url().replace("admin", "reader:secret");
    assert_exits(check_store(&url), 0, &["Account): 1 states"]);
    write(&server.url(), &[state("account", "eve", 0, "text")]).await;
    assert_exits(check_store(&url), 1, &["\"eve\" (format 0): "]);
}
